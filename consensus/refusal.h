/* What the refusals of other members prove about this node.
 *
 * PACKET_REFUSED has only a text. In every release, a fixed phrase in that text
 * stands for the reason, so these phrases are part of the protocol. */
#ifndef CONSENSUS_REFUSAL_H
#define CONSENSUS_REFUSAL_H

#include "consensus/groups.h"

/* This refusal blames its sender. */
#define REFUSAL_OF_ITSELF "says of itself that it "
#define REFUSAL_OLD_COPY                                                       \
    "joined with an old copy of its store; its latest votes are gone: remove " \
    "and add it again"
#define REFUSAL_OTHER_STORE "joined with another store"
#define REFUSAL_SUSPECTED "is still connected from another process"
#define REFUSAL_DUPLICATE "is running twice"

enum refusal {
    REFUSED_OTHER,
    REFUSED_OLD_COPY,
    REFUSED_OTHER_STORE,
    REFUSED_SUSPECTED,
    REFUSED_DUPLICATE,
    REFUSED_REMOVED
};

/* Returns true if the member `id` refuses this node as one that was removed. */
bool groups_refused_as_removed(struct groups *g, uint64_t id);

#endif
