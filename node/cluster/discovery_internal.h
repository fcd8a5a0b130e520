/* The parts of a node that looks for its cluster.
 *
 *   discovery.c        what is written, said to the user and waited for
 *   discovery_talk.c   questions, and answers to others
 *   bootstrap_plan.c     what follows from what was heard (knows none of these)
 */
#ifndef NODE_CLUSTER_DISCOVERY_INTERNAL_H
#define NODE_CLUSTER_DISCOVERY_INTERNAL_H

#include "node/cluster/bootstrap_plan.h"
#include "node/cluster/discovery.h"
#include "node/cluster/survey.h"

struct asker {
    struct survey survey;
    const struct options *options;
    struct roster promise; /* as in its file */
    struct roster *result;
    uint32_t role; /* enum meet_role: what it wants to be */
    struct bootstrap_plan meeting;

    bool news, joins;                     /* a cluster is there */
    char unclear[BOOTSTRAP_PLAN_UNCLEAR]; /* of this round: see struct
                                             bootstrap_plan */
    char refused[512];                    /* what the cluster said last */

    char said[768];
    uint64_t said_us;
    int status;
    char *why;
    size_t why_size;
};

/* ---- discovery.c ---- */

/* Something was heard, or a round has ended. */
void discovery_step(struct asker *a);
/* A member has answered that there is a place, and who belongs to it. */
void discovery_join(struct asker *a, const struct join_answer *answer);
/* Tell the user what is waited for, if that is new or long ago. */
void discovery_report(struct asker *a);

/* ---- discovery_talk.c ---- */

extern const struct survey_events meet_events;

#endif
