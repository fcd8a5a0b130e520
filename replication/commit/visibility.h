/* Read-your-writes: a commit is answered only when the copies that are being
 * read show it.
 *
 * A node asks to be waited for, one database at a time. Its copy is then "in
 * step", and it reports each append to the node that wrote. A writer's node
 * waits for visibility_limit_us() at most, plus a time for each MiB of pages.
 * It then expels the copy, which asks again once it has kept up for a while:
 *
 *   not waited for --JOIN--> in step --EXPELLED--> out of step
 *          ^                  |   ^                     |
 *          +------LEAVE-------+   +--JOIN, after a pause+
 *
 * The transaction is committed before the wait begins, so only the time of the
 * answer depends on this module. */
#ifndef REPLICATION_COMMIT_VISIBILITY_H
#define REPLICATION_COMMIT_VISIBILITY_H

#include <stdint.h>

#include "wire/ids.h"

struct database;
struct db_env;
struct visible;

/* As the receiver of a record, this means every other member. */
#define VISIBLE_TO_ALL 0
/* A copy has this much more time for each whole MiB of a transaction. */
#define VISIBLE_US_PER_MIB 250000u

/* The state of this node's own copy. */
enum step_state { STEP_NOT_WAITED_FOR, STEP_IN, STEP_OUT };

/* A copy on another node that writers here wait for. */
struct visibility_peer {
    uint64_t node;
    uint64_t txid; /* Its file shows this transaction. */
};

struct visibility {
    struct uuid db; /* All other fields belong to this database. */

    /* This node as a reader. */
    enum step_state state;
    uint64_t reported_txid;
    uint64_t accepted_txid; /* The newest transaction with a known writer. */
    /* The writer of all unreported transactions, or VISIBLE_TO_ALL. */
    uint64_t writer;
    uint64_t lag_txid, lag_us; /* The file has lacked this txid since then. */
    uint64_t prompt_us;        /* The file has kept up since then. */
    uint64_t pause_us; /* It has to keep up for this long after an expulsion. */
    uint64_t joined_us;   /* When the last JOIN was sent. */
    uint64_t missed_txid; /* The copy was expelled for lacking this one. */

    /* This node as a writer. */
    struct visibility_peer *peers; /* Owned; NULL if there are none. */
    unsigned n_peers;
    /* The oldest wait goes on even if its program does not; txid 0: none. */
    uint64_t awaited_txid, awaited_us;
    /* No wait ends before `large_until_us`, because later transactions queue
     * behind a large one. `large_txid` is 0 once all copies show that one. */
    uint64_t large_txid, large_until_us;
    uint64_t overdue_us; /* When a wait was first seen to have expired. */
    uint64_t timeouts;
};

/* Returns the longest time that a small commit waits for other copies. */
uint64_t visibility_limit_us(const struct db_env *env);

/* Call at the end of every step. `wanted` is true if writers should wait for
 * the local copy. */
void visibility_step(struct database *db, bool wanted);

/* The state machine has accepted transaction `txid` of node `writer`. */
void visibility_accepted(struct database *db, uint64_t txid, uint64_t writer);

/* Takes a PROGRESS, JOIN, LEAVE, EXPELLED or QUERY from `node`. */
void visibility_receive(struct database *db, uint64_t node,
                        const struct visible *record);

/* Returns true if transaction `txid`, accepted at `since_us`, may be answered.
 * Otherwise the database is woken when that changes. `bytes` is the size of its
 * pages, or 0 if that is unknown. */
bool visibility_reached(struct database *db, uint64_t txid, uint64_t since_us,
                        uint64_t bytes);

/* Returns true if writers here wait for the copy on `node`, or, if that is this
 * node, if writers elsewhere have been asked to. */
bool visibility_in_step(const struct database *db, uint64_t node);

/* Stops waiting for `node`. With `expel`, that node is notified. */
void visibility_forget(struct database *db, uint64_t node, bool expel);

void visibility_close(struct visibility *v);

#endif
