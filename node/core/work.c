#include "node/core/work.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"

#define PIECE_BYTES (32 << 20)
#define PAUSE_US 20000u

struct closing {
    uv_work_t work;
    int fd;
};

/* A file system frees blocks with its next journal commit, and every sync on it
 * waits for that commit. Each pause lets a commit take one piece. `fd` may be
 * read-only; if the file cannot be written, the close frees it at once. */
static void shorten_in_pieces(int fd)
{
    struct stat st;
    int writable;

    if (fstat(fd, &st) != 0 || st.st_nlink != 0 || st.st_size <= PIECE_BYTES) {
        return;
    }
    writable = open(path_of_fd(fd).text, O_WRONLY | O_CLOEXEC);
    if (writable < 0) {
        return;
    }
    for (off_t size = st.st_size - PIECE_BYTES;
         size > 0 && ftruncate(writable, size) == 0; size -= PIECE_BYTES) {
        usleep(PAUSE_US);
    }
    close(writable);
}

static void run_close(uv_work_t *work)
{
    const struct closing *c = work->data;

    shorten_in_pieces(c->fd);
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
