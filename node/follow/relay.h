/* A relay is a follower that is also a source. It accepts only its own token,
 * and passes its source's confirmations on, so a revocation reaches the end of
 * a chain of relays as soon as its beginning.
 *
 * These functions supply the relay's queue (follow/queue.h) from its follower.
 */
#ifndef NODE_FOLLOW_RELAY_H
#define NODE_FOLLOW_RELAY_H

#include "follow/follower.h"
#include "follow/queue.h"

struct apply;

/* Call this with each token that the follower uses. */
void follower_relay_set_token(struct follower_queue *q,
                              const struct follower_token *token);

/* Passes FOLLOWER_REVOKED or FOLLOWER_ENDED on to the relay's followers. */
void follower_relay_refuse(struct follower_queue *q, enum follower_refusal why);

/* Call this when the follower has applied a COMMITS to a file that had the
 * checksum `before`. */
void follower_relay_append(struct follower_queue *q, uint64_t before,
                           const struct follower_message *commits);

/* Call this before each follower_step(), and after a wake by the queue. */
void follower_relay_step(struct follower_queue *q, struct follower *f);

/* Answers a request for pages, if there is one. `a` has the follower's file
 * open, or is NULL. Call it after follower_relay_step(). */
void follower_relay_read(struct follower_queue *q, const struct follower *f,
                         struct apply *a, struct checksum *hashes);

#endif
