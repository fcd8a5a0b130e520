/* The memory of a database's chain buffer (vfs/shared/chain_buffer.h). It is
 * sealed against truncation, and only sessions that may write receive it. */
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/allocate.h"
#include "base/fd_passing.h"
#include "node/sessions/server_internal.h"
#include "vfs/shared/chain_buffer.h"

struct chain_buffer *server_new_chain_buffer(struct database *db)
{
    int fd = memfd_create("marmot-chain", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    void *memory = MAP_FAILED;

    if (fd < 0) {
        return NULL;
    }
    if (file_allocate(fd, 0, sizeof(struct chain_buffer)) == 0 &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) ==
            0) {
        memory = mmap(NULL, sizeof(struct chain_buffer), PROT_READ | PROT_WRITE,
                      MAP_SHARED, fd, 0);
    }
    if (memory == MAP_FAILED) {
        close(fd);
        return NULL;
    }
    db->chain.direct.fd = fd;
    return memory;
}

void server_free_chain_buffer(struct database *db)
{
    munmap(db->chain.direct.buffer, sizeof(struct chain_buffer));
    close(db->chain.direct.fd);
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        conn_of(LIST_ENTRY(l, struct session, link))->has_chain_memory = false;
    }
}

/* libuv passes only its own handles. */
size_t chain_memory_send(struct conn *c, const struct buf *message)
{
    int fd = c->session.db->chain.direct.fd;
    uv_os_fd_t socket;
    ssize_t n;

    if (c->has_chain_memory ||
        uv_stream_get_write_queue_size((uv_stream_t *)&c->pipe) != 0 ||
        uv_fileno((uv_handle_t *)&c->pipe, &socket) != 0) {
        return 0;
    }
    n = fd_send(socket, message->data, message->len, fd, MSG_DONTWAIT);
    c->has_chain_memory = n > 0;
    return n > 0 ? (size_t)n : 0;
}
