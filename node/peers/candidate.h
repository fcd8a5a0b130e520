/* The rule that chooses one node to archive a database or to publish its
 * events. Each node applies it to the offers that it has heard, so two nodes
 * may do the work for a moment.
 *
 * The offer of an archiver ends with its connection, and that of a publisher
 * after three seconds of silence. */
#ifndef NODE_PEERS_CANDIDATE_H
#define NODE_PEERS_CANDIDATE_H

#include <stdint.h>

struct candidate {
    uint64_t node;
    unsigned offer; /* A higher one is better. With 0, the node declines. */
};

/* Returns true if `a` is chosen before `b`. The lower id breaks a tie. */
static inline bool candidate_precedes(struct candidate a, struct candidate b)
{
    return a.offer > b.offer ||
           (a.offer == b.offer && a.offer > 0 && a.node < b.node);
}

#endif
