/* Measures how long sessions wait for the write lock, and remembers which
 * transaction has made them wait. No decision depends on this.
 *
 * A wait begins when a session joins the queue, and ends when it gets the lock
 * or leaves. SQLite does not report the end of a busy timeout, so the wait of a
 * session that has stopped asking ends with its last request. A session that
 * takes the lock without a message has no wait. */
#ifndef REPLICATION_COMMIT_LOCK_WAIT_H
#define REPLICATION_COMMIT_LOCK_WAIT_H

#include "replication/commit/session.h"
#include "wire/lock_holder.h"

/* A wait of this length is logged, and status lists such a transaction. */
#define LOCK_WAIT_LONG_US 1000000u

/* A long transaction on any node. The times are on this node's clock. */
struct long_transaction {
    uint64_t node; /* It is 0 if there has been none. */
    uint64_t since_us, seen_us;
    bool is_open; /* It still had the lock at `seen_us`. */
    char program[LOCK_PROGRAM_BYTES];
};

/* The long waits of one database that have ended, and are yet to be logged. */
struct long_waits {
    unsigned count;
    /* The rest describes the longest one. */
    uint64_t waited_us;
    char program[LOCK_PROGRAM_BYTES];
    struct long_transaction holder; /* The last one during the wait, if any. */
};

/* Call this before s->turn becomes `next`. */
void lock_wait_turn(struct session *s, enum turn next, uint64_t now_us);

/* Ends the waits of the sessions that have stopped asking. */
void lock_wait_expire(struct database *db);

/* Returns the long transaction that has the lock now, or NULL. */
const struct long_transaction *lock_wait_holder(const struct database *db);

#endif
