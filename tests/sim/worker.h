/* A job of the thread pool that can pause between two file system calls, while
 * programs, the operator and the node's own loop continue.
 *
 * Set `pause_in` and `pause_us` of a node to pause its jobs once. A job then
 * runs on a thread of its own, but only while the simulation waits for it, so
 * a run stays deterministic. */
#ifndef TESTS_SIM_WORKER_H
#define TESTS_SIM_WORKER_H

#include <stdbool.h>
#include <uv.h>

struct sim_node;
struct worker;

/* The job does not start until worker_run is called. */
struct worker *worker_new(struct sim_node *n, uv_work_cb work, uv_work_t *req);
/* Runs the job until it pauses or ends. If it has ended, this frees the worker
 * and returns true. */
bool worker_run(struct worker *w);

/* Every simulated call that uses a name, takes a lock, writes or syncs begins
 * with this. It does nothing outside a worker. */
void worker_may_pause(void);

#endif
