/* Writes the rows that accepted transactions change as change events.
 *
 * The functions run on the pool or on the loop, one call at a time for each
 * database. If events cannot be written, commits continue, and a "gap" event
 * reports the missing transactions once there is disk space again. */
#ifndef NODE_CAPTURE_H
#define NODE_CAPTURE_H

#include <stdint.h>

#include "base/log_once.h"
#include "changes/rows/diff.h"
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
    char name[DB_NAME_MAX + 1]; /* This is the database's name. */
    struct skip skip;
    struct schema_report *new_report; /* A job leaves its report here. */
    struct schema_report *report;     /* The loop owns this report. */
    struct list unreadable;           /* problems.c owns this link. */
    bool assumed_counted;             /* problems.c owns this flag. */
    struct rows_reader reader;
    struct rows_diff *rows;
    bool learnt; /* `rows` knows the database as of txid `learnt_at`. */
    uint64_t learnt_at;
    struct buf held; /* The unfinished events of one transaction. */
    struct event_log lines;
    bool open; /* `lines` is open. */
    /* Transactions up to this txid may become visible, because their events
     * have been written or given up. */
    uint64_t upto;
    uint64_t end_txid; /* The gap for a drop in the log has this txid; or 0. */
    uint64_t drain_txid; /* A stopping node delivers up to this txid. */
    uint64_t events;     /* This counts the events written since the start. */
    uint64_t lost;       /* This counts the transactions that gaps cover. */
    struct {
        uint64_t events, lost;
    } counted; /* This is the loop's copy of the two counters. */
    /* Readers may read this far. The loop owns this copy of the position,
     * because a job may be using `lines`. */
    struct lines_shown shown;
    /* This becomes `shown` once the file has its last transaction. */
    struct lines_shown next;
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
    uint64_t read_at; /* This is 1 plus the txid of the last read-ahead. */
};

/* Returns NULL if memory runs out. */
struct capture *capture_new(const struct capture_skip *skip);
void capture_free(struct capture *c);

/* Reads the whole database as of txid `from`, so that the first transaction
 * need not wait for that scan. Uses the ROWS_BEFORE side of `pages`. */
int capture_learn(struct capture *c, const struct rows_pages *pages,
                  uint64_t from);

/* Writes the events of the transactions in `t`, which follow txid `from`. An
 * earlier call has handled the first `done` of them.
 *
 * Returns 0 once the events are durable. Returns ERR_BUSY, without effect, if a
 * page cannot be read now. After any other error the transactions have no
 * events, and `why` has the reason. */
int capture_txns(struct capture *c, struct txn_pages *t, uint64_t from,
                 unsigned done, char *why, size_t size);

/* Like capture_txns(), for one step from txid `from` to `to` that writes the
 * pages in `numbers`. */
int capture_image(struct capture *c, const struct rows_pages *pages,
                  const uint32_t *numbers, uint32_t n, uint64_t from,
                  uint64_t to, char *why, size_t size);

/* Writes a gap event for the missing transactions up to `upto`. Returns 0 or
 * -errno. */
int capture_gap(struct capture *c, uint64_t upto, const char *why);

#endif
