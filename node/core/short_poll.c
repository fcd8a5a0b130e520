#include "node/core/short_poll.h"

#include <poll.h>
#include <sched.h>

#include "base/clock.h"
#include "consensus/groups.h"
#include "node/node.h"

/* A whole commit between nearby hosts takes less than this. */
#define POLL_US 1000u

static void on_prepare(uv_prepare_t *handle)
{
    const struct node *n = handle->data;
    struct pollfd loop = {.fd = uv_backend_fd(n->loop), .events = POLLIN};
    uint64_t synced_us =
        n->groups == NULL || n->stopping ? 0 : groups_serial_sync_us(n->groups);

    while (synced_us != 0 && clock_us() - synced_us < POLL_US &&
           uv_backend_timeout(n->loop) != 0 && poll(&loop, 1, 0) == 0) {
        sched_yield(); /* The writer may need this processor. */
    }
}

void short_poll_start(struct node *n, uv_prepare_t *handle)
{
    handle->data = n;
    uv_prepare_init(n->loop, handle);
    uv_prepare_start(handle, on_prepare);
    uv_unref((uv_handle_t *)handle);
}
