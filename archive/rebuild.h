/* Rebuilds a database from its LTX files, in constant memory apart from 8 bytes
 * for each page. */
#ifndef ARCHIVE_REBUILD_H
#define ARCHIVE_REBUILD_H

#include "archive/chain.h"

struct rebuild_target {
    enum { REBUILD_NEWEST, REBUILD_TIME, REBUILD_TXID } kind;
    int64_t time_ms;
    uint64_t txid;
};

/* Receives the pages. Any function may be NULL. `begin` and `page` return 0 or
 * an error, which ends the rebuild. */
struct rebuild_sink {
    void *arg;
    /* A file follows. If it is a full one, everything
     * that came before is void: the rebuild may start again after a corrupt
     * file. */
    int (*begin)(void *arg, const struct ltx_header *file);
    int (*page)(void *arg, uint32_t number, const uint8_t *image);
    void (*progress)(void *arg, uint64_t done_bytes, uint64_t all_bytes);
};

struct rebuild_result {
    uint64_t txid;
    int64_t time_ms;
    uint32_t page_size, pages;
    uint64_t checksum; /* as in wire/page.h */
    size_t files;
    /* A clock was wrong, so the state `other_txid` also fits the time. */
    bool time_is_uncertain;
    uint64_t other_txid;
    /* This file was unusable, and other files took its place; or "". */
    char skipped[STORAGE_KEY_BYTES];
};

/* The times around the state that a restore to some time yields. */
struct rebuild_period {
    int64_t
        state_ms; /* The state has this time; 0 if the chain begins later. */
    /* The state lacks the commits from this time on; or INT64_MAX. */
    int64_t outdated_ms;
    int64_t next_ms; /* The next state has this time; or 0. */
};

/* Reads only headers. c->end.every_ms must be set. Returns 0 or the storage's
 * error. */
int rebuild_find_period(struct ltx_chain *c, int64_t time_ms,
                        struct rebuild_period *out);

/* Restores the newest point that is not after the target.
 *
 * Returns ERR_NOT_FOUND if the target is outside the chain, and ERR_CORRUPT if
 * a file that it needs is corrupt or missing; `why` then names the last point
 * that can be reached. Returns ERR_MISMATCH, and names the neighbouring states,
 * if commits from well before the target's time are in no earlier state. Other
 * errors come from the storage or the sink. After an error the sink's content
 * is unusable. */
int rebuild(struct ltx_chain *c, const struct rebuild_target *target,
            const struct rebuild_sink *sink, struct rebuild_result *out);

#endif
