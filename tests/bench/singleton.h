/* A singleton on the nodes of a cluster, whose program the workers become.
 *
 * Supervisors of `marmot run -singleton` stand in for the companions, which
 * need systemd. Both hold the role with the same code. As in a connected unit,
 * a worker loads the library and gets the generation from its environment. */
#ifndef BENCH_SINGLETON_H
#define BENCH_SINGLETON_H

#include "tests/bench/cluster.h"

struct singleton_hosts {
    int active;         /* This node has the role. */
    char variable[128]; /* This is the value of MARMOT_SINGLETON there. */
    pid_t pid[CLUSTER_NODES_MAX];
};

/* Gives the role of database 0 to node `active`, and makes the others standbys.
 * Returns 0, or -EIO with *why filled. Call the next function in both cases. */
int singleton_hosts_start(struct singleton_hosts *s, const struct cluster *c,
                          int active, const char **why);
void singleton_hosts_stop(struct singleton_hosts *s);

#endif
