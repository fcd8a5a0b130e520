/* A snapshot of a database that is read on the thread pool while sessions
 * write. Backups, transfers, verification and the scrub all use it.
 *
 *   begin --the gate grants it--> opened --run--> done ... --end--> closed
 *
 * The caller embeds and zeroes the struct, and keeps it until `closed`. */
#ifndef NODE_COPY_CONSISTENT_READ_H
#define NODE_COPY_CONSISTENT_READ_H

#include "node/node.h"
#include "replication/copy/copy.h"
#include "vfs/file/image/image_source.h"

struct consistent_read {
    /* The snapshot is open. The callback must not end the read. */
    void (*opened)(struct consistent_read *r);
    /* It is called exactly once, never during a run, and after the snapshot has
     * been closed. `rv` is 0 after consistent_read_end(), ERR_FULL if the gate
     * granted nothing in time, and ERR_CLOSED if the gate revoked the read. */
    void (*closed)(struct consistent_read *r, int rv);
    /* The read still waits for a job. This callback may be NULL. */
    void (*delayed)(struct consistent_read *r);
    /* If `check_count` is not 0, these pages are read through `source`, which
     * checks their hashes. Otherwise all pages are read through `reader`. */
    uint32_t check_first, check_count;
    bool finite;        /* See struct copy_request. */
    bool awaits_job;    /* The same. */
    bool beside_writer; /* The same. */
    bool before_log; /* The read may begin before the node has read its log. */

    /* The caller reads these. `db` is valid until `closed` returns. */
    struct node *node;
    struct database *db;
    struct page_reader *reader;
    struct image_source *source;
    struct db_version version;
    uint32_t page_size;
    bool working; /* A run is on the pool. */
    bool ending;  /* The read is closed as soon as that run is over. */

    struct copy_request request;
    uv_work_t work;
    int (*run)(struct consistent_read *r);
    void (*done)(struct consistent_read *r, int rv);
    int run_rv, end_rv;
};

void consistent_read_begin(struct node *n, struct database *db,
                           struct consistent_read *r);
/* Calls `run` on the pool, and then `done` on the loop with its result, unless
 * the read has ended meanwhile. There is one run at a time. */
void consistent_read_run(struct consistent_read *r,
                         int (*run)(struct consistent_read *r),
                         void (*done)(struct consistent_read *r, int rv));
/* Calls `closed` at once, or after the current run. */
void consistent_read_end(struct consistent_read *r);

#endif
