/* The parts of a simulated process that do not depend on the number of
 * databases. The random runs and tests/sim/scale/ both build their nodes on
 * them.
 */
#ifndef TESTS_SIM_PROCESS_H
#define TESTS_SIM_PROCESS_H

#include "tests/sim/sim.h"

/* Returns the world of `plan`, with fast disks, an orderly network and no
 * running node. It becomes sim_now. */
struct sim *world_new(const struct sim_plan *plan);
/* Frees the world. No node may be running. */
void world_free(struct sim *s);

/* Discards the memory of the node's last life, including its options. */
void process_reset(struct sim_node *n);
/* Begins a life of the node, whose options are filled in. Returns the result of
 * events_init. */
int process_init(struct sim_node *n);
/* Starts the node's tick, and wakes its databases. */
void process_run(struct sim_node *n);
/* Frees the memory of a node whose loop has ended. */
void process_free(struct sim_node *n);

/* Creates the socket and the slot file of a database. Returns the socket's
 * descriptor, or -errno with a message in `why`. */
int process_listen(struct database *db, char *why, size_t size);

#endif
