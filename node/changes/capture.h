/* The rows that accepted transactions change, written down as lines.
 *
 * Runs on the pool or on the loop, one call at a time for a database. When the
 * disk takes no lines, transactions go on, and a "gap" line says what is
 * missing as soon as there is room. */
#ifndef NODE_CAPTURE_H
#define NODE_CAPTURE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/log_once.h"
#include "cdc/rows/diff.h"
#include "node/changes/event_log.h"
#include "node/changes/reader.h"
#include "node/changes/skip.h"
#include "node/changes/txn_pages.h"
#include "node/options/options.h"

/* What an operator should know about the latest schema. */
struct schema_report {
    unsigned n_unreadable;
    char unreadable[512]; /* The names of those tables, as far as they fit. */
    bool matched[];       /* One element for each -changes-skip pattern. */
};

struct capture {
    struct uuid of;             /* The events belong to this database. */
    char name[DB_NAME_MAX + 1]; /* of the database */
    struct skip skip;
    struct schema_report *new_report; /* A job leaves its report here. */
    struct schema_report *report;     /* The loop owns this report. */
    struct list unreadable;           /* problems.c owns this link */
    bool assumed_counted;             /* and this flag. */
    struct rows_reader reader;
    struct rows_diff *rows;
    bool learnt; /* `rows` knows the database as it is after this txid: */
    uint64_t learnt_at;
    struct buf held; /* The unfinished events of one transaction. */
    struct event_log lines;
    bool open;       /* `lines` is */
    uint64_t upto;   /* transactions that may be shown: told, or given up */
    uint64_t events; /* lines since the start, */
    uint64_t lost;   /* and transactions that a gap stands for */
    struct {
        uint64_t events, lost;
    } counted;                /* the loop's, as `shown` */
    struct lines_shown shown; /* the loop's, while a job uses `lines` */
    struct lines_shown next;  /* waits until that is applied */
    struct log_once failure_log;
    uint64_t slow_until_us, open_at_us;
    struct {
        uint64_t since_us; /* It is 0 while no writer waits for events. */
        uint64_t upto;     /* The wait starts again when `upto` advances. */
    } wait;
    struct capture_job *job; /* This job is writing events on the pool. */
    /* The job runs beside other jobs. The flag is cleared only while there is
     * no job on the file, so those jobs may read it. */
    bool detached;
    uint64_t read_at; /* txid + 1 at which it was read ahead last */
};

/* NULL: out of memory. */
struct capture *capture_new(const struct capture_skip *skip);
void capture_free(struct capture *c);

/* Read the whole database, as it is after `from`: the first transaction need
 * not wait for that. `pages` is looked at on the side before. */
int capture_learn(struct capture *c, const struct rows_pages *pages,
                  uint64_t from);

/* The transactions of `t` follow upon `from`, and an earlier call has handled
 * the first `done` of them. Returns 0: their lines are durable. ERR_BUSY: a
 * page cannot be read now, and nothing has happened. Anything else: they have
 * no lines, and `why` says it. */
int capture_txns(struct capture *c, struct txn_pages *t, uint64_t from,
                 unsigned done, char *why, size_t size);

/* The same for one step from `from` to `to`, which writes these pages. */
int capture_image(struct capture *c, const struct rows_pages *pages,
                  const uint32_t *numbers, uint32_t n, uint64_t from,
                  uint64_t to, char *why, size_t size);

/* Say what is missing up to `upto`. Returns 0 or -errno. */
int capture_gap(struct capture *c, uint64_t upto, const char *why);

#endif
