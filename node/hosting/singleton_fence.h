/* Keeps the writes of a singleton's former instances out of every database.
 *
 * An *instance* is one run of the program, with one generation of the role. It
 * is *deposed* once that generation has ended. Its node may not know that yet,
 * and its entries may be on their way to any shard, while the role is in only
 * one. Two rules connect them through the shards' epochs (wire/epoch.h):
 *
 * 1. After it has taken the role, a successor raises the epoch of every shard.
 *    Its program starts when the local files have all that came before.
 * 2. A node stamps each write of an instance with the epoch of the shard. It
 *    uses an epoch only if a ReadIndex in all shards, begun after it saw that
 *    epoch, shows that the instance is not deposed.
 *
 * A node that has seen the successor's epoch therefore sees the successor too,
 * and any earlier stamp is rejected. No clock is involved, and the cost does
 * not depend on the number of databases. A shard that is added later is covered
 * by rule 2 alone. An instance of another singleton gets a new stamp, and its
 * write is proposed again. */
#ifndef NODE_HOSTING_SINGLETON_FENCE_H
#define NODE_HOSTING_SINGLETON_FENCE_H

#include "node/node.h"

struct role;

/* The progress of rule 1 for one holder. */
struct role_fence {
    struct uuid db;
    uint64_t generation, instance;
    struct uuid id;   /* Its entries have this id. */
    uint64_t due_us;  /* They are proposed again at this time. */
    uint64_t done_us; /* All were applied by this time; or 0. */
    bool raised[SHARDS_MAX];
};

/* ---- the successor ---- */

/* Raises the epochs for the generation that this node holds. Call it until it
 * returns true, and r->fence.done_us is set. Otherwise it fills `why`. */
bool singleton_fence_raise(struct node *n, struct role *r, char *why,
                           size_t size);
/* This is machine_events.epoch_raised. `data` is the shard's group_state. */
void singleton_fence_raised(void *data, const struct uuid *id);

/* ---- the writes of an instance ---- */

/* This is db_env.is_deposed. A result of false proves nothing. */
bool singleton_is_deposed(void *data, const struct session *s);

/* This is db_env.stamp_write. */
enum stamp_result singleton_stamp_write(void *data,
                                        const struct singleton_instance *writer,
                                        unsigned shard,
                                        struct epoch_stamp *stamp);

#endif
