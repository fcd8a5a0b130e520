/* What becomes of a node that belongs to no cluster yet, and of the others that
 * it meets: which of them found one together, or whether it enters one.
 *
 *   LOOK --a cluster is there------------------------------------> JOIN
 *     |                                                             ^
 *     '--`expect` hosts, all see the same--> PROMISE --the same-----+
 *                                               '--all promised--> FOUND
 *
 * A store promises one set of stores, once in its life, and durably before
 * anybody hears of it. A cluster is founded only by stores that all have
 * promised its set, so two clusters never have a founder in common: while no
 * more than 2 * expect - 1 hosts are there, there is one cluster, or none.
 *
 * Decides only: no clock, no files, no sockets. */
#ifndef NODE_CLUSTER_BOOTSTRAP_PLAN_H
#define NODE_CLUSTER_BOOTSTRAP_PLAN_H

#include "wire/meet.h"

#define BOOTSTRAP_PLAN_SEEN_US                    \
    15000000u /* who has answered lately is there \
               */

enum bootstrap_plan_next {
    BOOTSTRAP_PLAN_LOOK,    /* ask all again */
    BOOTSTRAP_PLAN_PROMISE, /* write `self.seen` down, then call
                               bootstrap_plan_promise */
    BOOTSTRAP_PLAN_CREATE,  /* start as a member of `self.promised` */
    BOOTSTRAP_PLAN_JOIN     /* ask to be taken into the cluster that answers */
};

struct met {
    struct meet said;
    uint64_t at_us;
    bool moved; /* another store answers at its address now */
};

#define BOOTSTRAP_PLAN_UNCLEAR 384

struct bootstrap_plan {
    struct meet self; /* to be told to others */
    bool asked;       /* all that were named have been */
    /* Who was there and did not say who it is, and why; or empty. */
    char unclear[BOOTSTRAP_PLAN_UNCLEAR];
    unsigned n;
    struct met others[NODES_MAX];
};

/* `self` has the flags, the store, and what that promised before. */
void bootstrap_plan_init(struct bootstrap_plan *m, const struct meet *self);

/* Somebody asked or answered. Returns true when that was news. */
bool bootstrap_plan_receive(struct bootstrap_plan *m, uint64_t now_us,
                            const struct meet *said);

enum bootstrap_plan_next bootstrap_plan_step(struct bootstrap_plan *m,
                                             uint64_t now_us);

/* What BOOTSTRAP_PLAN_PROMISE wanted is durable. */
void bootstrap_plan_promise(struct bootstrap_plan *m);

/* One line for whoever waits: what is in the way, and what to do. `where` is
 * what -peers says. */
void bootstrap_plan_why(const struct bootstrap_plan *m, uint64_t now_us,
                        const char *where, char *out, size_t size);

#endif
