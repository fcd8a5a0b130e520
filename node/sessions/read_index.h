/* Proves that this node has applied all that a shard had acknowledged at some
 * time (Raft's ReadIndex, section 6.4 of the dissertation).
 *
 *   member -> leader   READ_ASK     with the member's time
 *   leader -> voters   LEASE_PROBE  node/cluster/leases.c
 *   leader -> member   READ_INDEX   the end of its log, once a majority has
 *                                   answered a probe that left after the
 *                                   question came
 *
 * The member then applies the log up to that index. It has one question
 * outstanding, which serves all its databases of that shard. All times are
 * those of the lease clock. */
#ifndef NODE_SESSIONS_READ_INDEX_H
#define NODE_SESSIONS_READ_INDEX_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/list.h"

struct database;
struct group_state;
struct lease_message;

/* Part of struct group_state. */
struct read_index {
    /* All that was acknowledged before this time has been applied here. */
    uint64_t confirmed_us;
    /* `confirmed_us` advances to `since_us` when `index` is applied. */
    struct {
        uint64_t since_us, index, term;
    } answer;
    uint64_t asked_us, next_ask_us;
    struct list waiting; /* Databases to wake when `confirmed_us` advances. */
    struct list behind;  /* freshness.c owns this. */
    /* As the leader: the oldest unanswered question of each member. */
    unsigned n_questions;
    struct read_question {
        uint64_t peer, stamp, came_us, index;
    } questions[NODES_MAX];
};

/* Release the result with free(). */
struct read_index *read_index_new(void);

/* ---- as a member ---- */

/* Returns true if all that was acknowledged before `moment_us` has been
 * applied. Otherwise it asks the leader and wakes `db`, unless that is NULL,
 * when it is time to call again. */
bool read_index_confirm(struct group_state *g, uint64_t moment_us,
                        struct database *db);

/* Takes MESSAGE_READ_INDEX. */
void read_index_packet(struct group_state *g, const struct lease_message *l);

/* Advances `confirmed_us` if the log has been applied far enough. Call it only
 * after the databases that the log has woken have had their step. */
void read_index_step(struct group_state *g);

/* Records that all before `moment_us` has been applied. */
void read_index_advance(struct group_state *g, uint64_t moment_us);

void read_index_leader_changed(struct group_state *g);

/* ---- as the leader ---- */

/* Takes MESSAGE_READ_ASK. */
void read_index_question(struct group_state *g, uint64_t peer,
                         const struct lease_message *l);

/* Answers the questions that came by `proved_us`, when this node provably led.
 * Returns true if later questions remain. */
bool read_index_answer(struct group_state *g, uint64_t proved_us);

#endif
