/* Checks that locks, strict reads and "outcome unknown" keep their promises:
 *
 * - A write lock shows every transaction that was committed before the program
 *   asked for it, whether or not that commit was acknowledged yet.
 * - A transaction that a later write lock did not show never commits.
 * - PRAGMA marmot_wait='now' shows every transaction committed before the call.
 * - A node does not answer "outcome unknown" before the commit's deadline.
 *
 * The first transaction of an empty database is exempt from the rules for locks
 * and outcomes, because it cannot be fenced. */
#ifndef TESTS_CLUSTER_CHECK_ANSWERS_H
#define TESTS_CLUSTER_CHECK_ANSWERS_H

#include "tests/sim/guest.h"
#include "tests/sim/key_map.h"

#define ATTEMPTS_MAX 128

/* A proposed transaction that no later lock has judged yet. */
struct attempt {
    unsigned content;
    uint64_t key;  /* This is its token_key(). */
    uint64_t txid; /* It gets this txid if it commits. */
};

struct answers {
    struct attempt attempts[ATTEMPTS_MAX];
    unsigned n_attempts;
    struct map absent; /* The keys of the transactions that must not commit. */
};

/* `g` begins to ask for the write lock. */
void answers_begin(struct guest *g);
/* `g` has the write lock and sees the database at `txid`. */
void answers_locked(struct guest *g, uint64_t txid);
/* `g` has proposed its transaction, which gets `txid` if it commits. */
void answers_proposed(struct guest *g, uint64_t txid);
/* The node has told `g` that the outcome is unknown. */
void answers_unknown(struct guest *g);
/* The log has accepted the transaction with this token_key(). */
void answers_accepted(struct sim *s, uint64_t key);
/* Starts a program on `n` that makes strict reads while faults happen. */
void answers_start_reader(struct sim_node *n);

/* Makes one strict read of the database at `place`. The run must be calm. */
void answers_read_once(struct sim_node *n, unsigned place);

#endif
