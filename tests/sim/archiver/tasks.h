/* The archiver's threads as coroutines, in place of node/archive/task.c.
 *
 * A task runs until it sleeps, and an event of the virtual clock resumes it.
 * The node's loop and the other nodes continue meanwhile. */
#ifndef TESTS_SIM_ARCHIVER_TASKS_H
#define TESTS_SIM_ARCHIVER_TASKS_H

#include "tests/sim/sim.h"

/* Returns the node whose task is calling, or NULL outside a task. */
struct sim_node *tasks_caller(void);
/* It returns at once if the task's process is ending. */
void tasks_sleep(uint64_t us);
/* Ends the tasks of a node that has crashed, so that it can be freed. */
void tasks_end(struct sim_node *n);

#endif
