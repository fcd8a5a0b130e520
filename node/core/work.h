/* Runs a function on the thread pool. */
#ifndef NODE_CORE_WORK_H
#define NODE_CORE_WORK_H

#include <uv.h>

#include "base/invariant.h"

/* Calls `run` on the pool and then `done` on the loop. The pool's queue has no
 * limit, so libuv refuses only invalid arguments. */
static inline void work_queue(uv_loop_t *loop, uv_work_t *work, uv_work_cb run,
                              uv_after_work_cb done)
{
    int rv = uv_queue_work(loop, work, run, done);

    ASSERT(rv == 0);
}

/* Closes `fd` on the pool. The last close of a deleted file frees its blocks,
 * which can take seconds. */
void work_close(uv_loop_t *loop, int fd);

#endif
