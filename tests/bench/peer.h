/* Three servers of PostgreSQL, as scripts/bench-postgres starts them. */
#ifndef BENCH_PEER_H
#define BENCH_PEER_H

#include <stdbool.h>
#include <sys/types.h>

#include "tests/bench/options.h"

#define PEER_PORTS 3

struct peer {
    pid_t pid;
    unsigned port[PEER_PORTS]; /* clients go to the first */
};

/* Returns 0 when the tables are there, or -EIO. `stop` is due in both cases. */
int peer_start(struct peer *p, const struct options *o, const char *folder,
               int databases, bool same_promises);
void peer_stop(struct peer *p);

#endif
