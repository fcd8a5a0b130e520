#include "node/core/work.h"

#include <stdlib.h>
#include <unistd.h>

struct closing {
    uv_work_t work;
    int fd;
};

static void run_close(uv_work_t *work)
{
    const struct closing *c = work->data;

    close(c->fd);
}

static void on_closed(uv_work_t *work, int status)
{
    (void)status;
    free(work->data);
}

void work_close(uv_loop_t *loop, int fd)
{
    struct closing *c = malloc(sizeof *c);

    if (c == NULL) {
        close(fd);
        return;
    }
    *c = (struct closing){.work.data = c, .fd = fd};
    work_queue(loop, &c->work, run_close, on_closed);
}
