/* Automatic recovery of a cluster whose stores are all old copies. A majority
 * can no longer determine the best log, but all members together can.
 *
 * This header is for consensus/ and its transport. Callbacks run on the loop.
 * The decision is a pure function. */
#ifndef CONSENSUS_UNANIMOUS_H
#define CONSENSUS_UNANIMOUS_H

#include "consensus/groups_internal.h"
#include "wire/standing.h"

/* Reports and refusals expire after this time. */
#define UNANIMOUS_FRESH_MS 10000u

/* Returns how many members must agree. A majority would do if no store were an
 * old copy. */
static inline unsigned unanimous_needed(unsigned members)
{
    return members;
}

/* ---- standings.c ---- */

/* Takes the frozen standings of all `n` members, sorted by id. Computes the id
 * of the new cluster and, in `ends`, the last entry of each shard's best
 * log. */
void unanimous_decide(const struct standing *const *all, unsigned n,
                      struct standing *out);

/* If only replicas have the log that ends at `end`, promotes the first of them
 * to a voter. That replica writes the entry, and `end` advances to it. */
void unanimous_let_vote(struct group *g, const struct standing *const *all,
                        unsigned n, struct log_end *end);
/* Returns the last entry of the shard's local log. */
struct log_end unanimous_end(const struct group *g);
/* These give this node's current standing, and whether it is stuck: all other
 * members are running, and would suffice if no store were an old copy. */
void unanimous_look(const struct groups *g, bool stuck, struct standing *out);
bool unanimous_is_stuck(const struct groups *g);

/* ---- unanimous.c ---- */

/* Reads the stored state. Call this after the store was opened. */
int unanimous_init(struct groups *g, char *why, size_t size);
void unanimous_free(struct groups *g);
void unanimous_tick(struct groups *g);

/* Returns true if the logs must not change. */
bool unanimous_is_frozen(const struct groups *g);
/* Returns true if the message may be passed to the shard's core. */
bool unanimous_lets_in(const struct group *g, const struct raft_message *m);
/* Call this before each tick of the shard's core. */
void unanimous_hold_back(struct group *g);

/* These record and report that an unknown member recently tried to connect.
 * Other nodes then have newer state, and this node waits for them. */
void unanimous_note_stranger(struct groups *g);
bool unanimous_heard_stranger(const struct groups *g);

/* Records a peer's report that the local store is an old copy. This node then
 * connects to no peer for a while. If it has a leader anyway, a majority is
 * continuing its own history, which must never be compared with that of the
 * others, so this node stays separate. */
void unanimous_told_old(struct groups *g);
bool unanimous_stands_back(const struct groups *g);
bool unanimous_is_apart(const struct groups *g);

/* Callbacks of the transport; `data` is a struct groups. The first writes the
 * standing, if any, that precedes a hello or a refusal. The second receives
 * it. */
void unanimous_say(void *data, uint64_t peer, struct buf *out);
void unanimous_told(void *data, const void *bytes, size_t len);

#endif
