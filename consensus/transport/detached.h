/* Runs a blocking call that cannot be cancelled, such as a DNS lookup.
 *
 * Each call has its own thread. On libuv's pool, a silent name server would
 * delay disk work, the closing of the loop and the exit of the process. */
#ifndef CONSENSUS_TRANSPORT_DETACHED_H
#define CONSENSUS_TRANSPORT_DETACHED_H

#include <uv.h>

struct detached;

typedef void (*detached_cb)(void *job);

/* Copies `size` bytes of `job`, and passes the copy to `run` on a thread and
 * then to `done` on the loop. `run` may outlive the caller, so it must use only
 * the copy. *out is valid until `done` is called. Returns 0 or -errno. */
int detached_start(uv_loop_t *loop, const void *job, size_t size,
                   detached_cb run, detached_cb done, struct detached **out);

/* Cancels the call of `done`. The loop no longer waits for the thread. */
void detached_forget(struct detached *d);

#endif
