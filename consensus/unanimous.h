/* A cluster whose stores are all old copies goes on by itself: what a majority
 * cannot know any more, all of its members together can.
 *
 * Callbacks fire from the loop. For the other files of the groups and the
 * transport; what is decided is a pure function. */
#ifndef CONSENSUS_UNANIMOUS_H
#define CONSENSUS_UNANIMOUS_H

#include "consensus/groups_internal.h"
#include "wire/standing.h"

/* What was said or refused longer ago counts no more. */
#define UNANIMOUS_FRESH_MS 10000u

/* So many have to agree. A majority would do if no store were an old copy. */
static inline unsigned unanimous_needed(unsigned members)
{
    return members;
}

/* ---- standings.c ---- */

/* What follows from the frozen standings of all `n` members, in the order of
 * their ids: the id of the new cluster, and in `ends` the last entry of each
 * group's best log. */
void unanimous_decide(const struct standing *const *all, unsigned n,
                      struct standing *out);

/* When only replicas have the log that ends with `end`, the first of them gets
 * a vote: `end` becomes the entry that says so, and its node writes it. */
void unanimous_let_vote(struct group *g, const struct standing *const *all,
                        unsigned n, struct log_end *end);
/* The last entry of the group's log here. */
struct log_end unanimous_end(const struct group *g);
/* How this node stands now, and whether it is stuck: all others are there, and
 * would do if no store were an old copy. */
void unanimous_look(const struct groups *g, bool stuck, struct standing *out);
bool unanimous_is_stuck(const struct groups *g);

/* ---- unanimous.c ---- */

/* After the store was opened; reads from it. */
int unanimous_init(struct groups *g, char *why, size_t size);
void unanimous_free(struct groups *g);
void unanimous_tick(struct groups *g);

/* Do the logs have to stay as they are? */
bool unanimous_is_frozen(const struct groups *g);
/* May the core of this group have the message? */
bool unanimous_lets_in(const struct group *g, const struct raft_message *m);
/* Before each tick of its core. */
void unanimous_hold_back(struct group *g);

/* A member of whom this node does not know has knocked, lately: others know
 * more, and it waits for them. */
void unanimous_note_stranger(struct groups *g);
bool unanimous_heard_stranger(const struct groups *g);

/* Somebody says that the store here is an old copy. Then this node connects to
 * nobody for a while. But if there is a leader all the same, a majority goes on
 * with a history of its own, which must never be compared with that of the
 * others: this node stands apart. */
void unanimous_told_old(struct groups *g);
bool unanimous_stands_back(const struct groups *g);
bool unanimous_is_apart(const struct groups *g);

/* For the transport; data is a struct groups. What goes before a hello or a
 * refusal, or nothing; and what came so. */
void unanimous_say(void *data, uint64_t peer, struct buf *out);
void unanimous_told(void *data, const void *bytes, size_t len);

#endif
