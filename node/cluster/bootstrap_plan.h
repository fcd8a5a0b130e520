/* Decides whether a node without a cluster joins an existing cluster, or with
 * which other nodes it creates one.
 *
 *   LOOK --a cluster answers------------------------------------------> JOIN
 *     |                                                                  ^
 *     '--`expect` hosts, all see the same--> PROMISE --a cluster answers-+
 *                                               '--all promised--> CREATE
 *
 * A node is identified by its store id, the id of its Raft directory. It
 * promises one set of store ids, only once, and makes the promise durable
 * before announcing it. A cluster is created only by nodes that have all
 * promised its set, so two clusters never share an initial member. With at most
 * 2 * expect - 1 hosts, there is therefore at most one cluster.
 *
 * This module only decides. It uses no clock, files or sockets. */
#ifndef NODE_CLUSTER_BOOTSTRAP_PLAN_H
#define NODE_CLUSTER_BOOTSTRAP_PLAN_H

#include "wire/meet.h"

/* A node counts as present for this long after its last message. */
#define BOOTSTRAP_PLAN_SEEN_US 15000000u

enum bootstrap_plan_next {
    BOOTSTRAP_PLAN_LOOK, /* Query all addresses again. */
    /* Store `self.seen` durably, then call bootstrap_plan_promise(). */
    BOOTSTRAP_PLAN_PROMISE,
    BOOTSTRAP_PLAN_CREATE, /* Start as a member of `self.promised`. */
    BOOTSTRAP_PLAN_JOIN    /* Ask to join the cluster that answers. */
};

struct met {
    struct meet said;
    uint64_t at_us;
    bool moved; /* A node with another store id now has this address. */
};

#define BOOTSTRAP_PLAN_UNCLEAR 384

struct bootstrap_plan {
    struct meet self; /* This node sends this to the others. */
    bool searched;    /* All hosts whose names resolve have been queried. */
    bool asked;       /* All hosts of -peers have been queried. */
    /* This names a host that was reached but did not identify itself, with the
     * reason. It is empty if there is none. */
    char unclear[BOOTSTRAP_PLAN_UNCLEAR];
    unsigned n;
    struct met others[NODES_MAX];
};

/* `self` has this node's flags, its store id, and any earlier promise. */
void bootstrap_plan_init(struct bootstrap_plan *m, const struct meet *self);

/* Records another node's query or answer. Returns true if it has new
 * information. */
bool bootstrap_plan_receive(struct bootstrap_plan *m, uint64_t now_us,
                            const struct meet *said);

enum bootstrap_plan_next bootstrap_plan_step(struct bootstrap_plan *m,
                                             uint64_t now_us);

/* Call this once the promise that BOOTSTRAP_PLAN_PROMISE asked for is
 * durable. */
void bootstrap_plan_promise(struct bootstrap_plan *m);

/* Writes one line for the operator: why the node is waiting, and what to do.
 * `where` is the value of -peers. */
void bootstrap_plan_why(const struct bootstrap_plan *m, uint64_t now_us,
                        const char *where, char *out, size_t size);

#endif
