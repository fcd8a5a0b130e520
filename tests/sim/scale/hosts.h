/* Three nodes with -db-dir and any number of databases, on the simulator's
 * clock, network, Raft store and file system (tests/sim/sim.h).
 *
 * The simulator's own nodes have three databases and are checked at every step.
 * These have SIM_SHARDS shards, no limit of descriptors and no random faults,
 * and the test checks their files at the end of each phase. */
#ifndef TESTS_SIM_SCALE_HOSTS_H
#define TESTS_SIM_SCALE_HOSTS_H

#include "replication/commit/session.h"
#include "tests/sim/sim.h"

#define HOSTS 3u

/* Nodes start with these settings. A URL needs tests/sim/archiver/. */
extern struct archive_options hosts_archive;
/* If it is set, it is called after each change that a node makes to a disk. */
extern void (*hosts_after_change)(struct sim_node *n);

/* The replicas follow the HOSTS voters. */
struct sim *hosts_new(uint64_t seed, unsigned replicas);
void hosts_free(struct sim *s);

/* node_boot starts a node. */

/* Ends the process without warning. Its files keep their unsynced writes. */
void host_kill(struct sim_node *n);
/* Completes the orderly stop that stop_begin has brought to its end. */
void host_reap(struct sim_node *n);

/* A program that commits one page. It exits when the node acknowledges the
 * commit, so the node itself appends the page to the WAL. */
struct writer {
    struct session session;
    struct sim_node *node;
    uint32_t page, db_pages;
    uint8_t image[SIM_PAGE];
    uint8_t answer; /* This is the kind of the last message, once it is done. */
    bool done;
};

/* `w` has its page filled in, and must stay in place until it is done. */
void writer_start(struct writer *w, struct sim_node *n, struct database *db);

#endif
