/* The parts of a node that looks for its cluster.
 *
 *   meet.c        what is written, said to the user and waited for
 *   meet_talk.c   rounds of questions, and answers to others
 *   meeting.c     what follows from what was heard (knows none of these) */
#ifndef NODE_CLUSTER_MEET_INTERNAL_H
#define NODE_CLUSTER_MEET_INTERNAL_H

#include "consensus/transport/address.h"
#include "consensus/transport/conn.h"
#include "node/cluster/meet.h"
#include "node/cluster/meeting.h"
#include "node/core/places.h"

struct asker {
    uv_loop_t loop;
    const struct options *options;
    struct roster promise; /* as in its file */
    struct roster *result;
    uint32_t role;           /* enum meet_role: what it wants to be */
    struct secrets *secrets; /* NULL: none */
    struct meeting meeting;

    struct conn_set conns;
    uv_tcp_t listeners[ADDRESS_FOUND_MAX];
    unsigned n_listeners;
    uv_prepare_t flush;
    uv_timer_t timer; /* active between two rounds */
    uv_work_t lookup;
    struct places places;
    uint64_t answered;    /* Bit i: places.at[i] has answered in this round. */
    unsigned round, open; /* questions of this one without an answer */
    struct conn *asks;    /* the one of them that is to let us in */
    bool news, joins;     /* a cluster is there */
    char unclear[MEETING_UNCLEAR]; /* of this round: see struct meeting */
    char refused[512];             /* what the cluster said last */

    char said[768];
    uint64_t said_us;
    int status;
    bool done;
    char *why;
    size_t why_size;
};

/* ---- meet.c ---- */

/* Something was heard, or a round has ended. */
void meet_step(struct asker *a);
/* A member has answered that there is a place, and who belongs to it. */
void meet_enter(struct asker *a, const struct join_answer *answer);
/* Tell the user what is waited for, if that is new or long ago. */
void meet_say(struct asker *a);

/* ---- meet_talk.c ---- */

/* Open the loop and listen. Returns 0, or < 0 with a line in a->why. To be
 * closed in any case. */
int talk_open(struct asker *a);
/* Until a->done. */
void talk_run(struct asker *a);
void talk_close(struct asker *a);

#endif
