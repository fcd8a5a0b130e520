/* Which features (wire/features.h) the other members support.
 *
 * Each node announces its features when it connects. When the leader of shard 0
 * is connected to every member and all of them announce a feature, it enables
 * the feature with an entry in the log of shard 0. An enabled feature stays
 * enabled across restarts and while members are down. A program that lacks an
 * enabled feature stops when it reads that entry, so it cannot take part any
 * more.
 *
 * FEATURES_BASE is enabled without that wait, because a node refuses peers that
 * lack it (consensus/members.c). */
#ifndef NODE_CORE_FEATURES_H
#define NODE_CORE_FEATURES_H

#include <stddef.h>
#include <stdint.h>

struct node;

/* Returns true if every present and future member supports `feature`. Check
 * this before you propose a new kind of entry. After a start the result may be
 * false until this node has read the log of shard 0. */
bool features_enabled(const struct node *n, uint64_t feature);

/* Returns true if FEATURES_BASE is enabled. A new or upgraded cluster does that
 * as soon as it has a majority. Entries that need one of those features wait
 * for it, because every node must apply them in the same way. */
bool features_have_base(const struct node *n);

/* On the leader of shard 0, proposes to enable the features that all members
 * announce. */
void features_step(struct node *n);

/* Returns true if shard 0 has enabled FEATURE_TENURES, and `group` has not. */
bool features_shard_lacks_tenures(const struct node *n, unsigned group);
/* Proposes FEATURE_TENURES to that shard, if it lacks them. Only tokens need
 * tenures, so this waits until there is a token, or shards are added. */
void features_enable_tenures(const struct node *n, unsigned group);

/* These send and receive EXTENSION_FEATURES. */
void features_announce(struct node *n, uint64_t peer);
void features_receive(struct node *n, uint64_t peer, const void *body,
                      size_t len);

/* Call once a second. Repeats announcements and proposals, which may be lost,
 * until the features are enabled. */
void features_tick(struct node *n);

#endif
