/* The state of a node that is searching for its cluster.
 *
 *   discovery.c       stores decisions, and reports the wait to the operator
 *   discovery_talk.c  queries other nodes, and answers their queries
 *   bootstrap_plan.c  decides from the answers; depends on neither file */
#ifndef NODE_CLUSTER_DISCOVERY_INTERNAL_H
#define NODE_CLUSTER_DISCOVERY_INTERNAL_H

#include "node/cluster/bootstrap_plan.h"
#include "node/cluster/discovery.h"
#include "node/cluster/survey.h"

struct asker {
    struct survey survey;
    const struct options *options;
    struct roster promise; /* This mirrors the stored promise. */
    struct roster *result;
    uint32_t role; /* The node asks for this enum meet_role. */
    struct bootstrap_plan meeting;

    /* `news` is set if this round has changed anything, and `joins` if there is
     * a cluster to join. */
    bool news, joins;
    /* This becomes bootstrap_plan.unclear at the end of the round. */
    char unclear[BOOTSTRAP_PLAN_UNCLEAR];
    char refused[512]; /* This is the cluster's last refusal. */

    char said[768];
    uint64_t said_us;
    int status;
    char *why;
    size_t why_size;
};

/* ---- discovery.c ---- */

/* Call this after a message from another node, and at the end of a round. */
void discovery_step(struct asker *a);
/* Handles an answer that admits this node and lists the cluster's members. */
void discovery_join(struct asker *a, const struct join_answer *answer);
/* Reports what the node is waiting for. The reason is logged when it changes,
 * and repeated periodically. */
void discovery_report(struct asker *a);

/* ---- discovery_talk.c ---- */

extern const struct survey_events meet_events;

#endif
