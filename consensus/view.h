/* What can be seen of the groups and peers, for people and their tools.
 *
 * Plain values of this moment; nothing is decided by them. */
#ifndef CONSENSUS_VIEW_H
#define CONSENSUS_VIEW_H

#include "base/histogram.h"
#include "base/status.h"
#include "consensus/groups.h"

/* The link to a member. There is none to this node itself, to one that is no
 * member, and while `g` is NULL. */
void groups_view_peer(struct groups *g, uint64_t id, struct peer_status *out);

void groups_view_group(const struct groups *g, unsigned group,
                       struct group_status *out);

/* Until when this node's certificate is valid, as time(); 0: it has none. */
int64_t groups_view_expires(const struct groups *g);

/* How long the writes of the log store took. */
const struct histogram *groups_view_syncs(const struct groups *g);

#endif
