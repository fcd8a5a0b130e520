/* Passes the pages of a turn in a chain through shared memory. A writer reads
 * few of them, and copying all through its socket would delay every turn.
 *
 * Each connection has its own memory, which the node never reads and which is
 * sealed against truncation. A program can therefore harm only itself. Its
 * transaction reads the pages in place, so the node writes them only once for
 * each SESSION_QUEUE_SHARED. */
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "node/sessions/server_internal.h"

/* Returns the descriptor, or -1. */
static int create_memory(struct conn *c)
{
    int fd = memfd_create("marmot-offer", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    void *memory = MAP_FAILED;

    if (fd < 0) {
        return -1;
    }
    if (ftruncate(fd, CHAIN_BYTES_MAX) == 0 &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) ==
            0) {
        memory = mmap(NULL, CHAIN_BYTES_MAX, PROT_READ | PROT_WRITE, MAP_SHARED,
                      fd, 0);
    }
    if (memory == MAP_FAILED) {
        close(fd);
        return -1;
    }
    c->offer_memory = memory;
    return fd;
}

/* libuv passes only its own handles. Returns false if nothing was sent. */
static bool send_with_descriptor(struct conn *c, const struct buf *out, int fd)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {0};
    struct iovec bytes = {out->data, out->len};
    struct msghdr m = {.msg_iov = &bytes,
                       .msg_iovlen = 1,
                       .msg_control = control,
                       .msg_controllen = sizeof control};
    struct cmsghdr *header = CMSG_FIRSTHDR(&m);
    uv_os_fd_t socket;
    ssize_t n;

    if (uv_stream_get_write_queue_size((uv_stream_t *)&c->pipe) != 0 ||
        uv_fileno((uv_handle_t *)&c->pipe, &socket) != 0) {
        return false;
    }
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(header), &fd, sizeof fd);
    n = sendmsg(socket, &m, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n > 0 && (size_t)n < out->len) {
        conn_write(c, out->data + n, out->len - (size_t)n);
    }
    return n > 0;
}

static bool send_offer(struct conn *c, const struct session_chain *chain,
                       const struct buf *out)
{
    int fd = c->offer_memory == NULL ? create_memory(c) : -1;
    bool sent;

    if (c->offer_memory == NULL) {
        return false;
    }
    memcpy(c->offer_memory, chain->images,
           (size_t)chain->count * chain->page_size);
    if (fd < 0) {
        conn_write(c, out->data, out->len);
        return true;
    }
    sent = send_with_descriptor(c, out, fd);
    close(fd);
    if (!sent) {
        shared_offer_close(c);
    }
    return sent;
}

bool shared_offer_send(struct conn *c, const struct session_chain *chain)
{
    struct session_message m = {.kind = SESSION_CHAIN_SHARED, .chain = *chain};
    struct buf out;
    bool sent;

    if (!c->may_share || chain->count == 0) {
        return false;
    }
    c->may_share = false;
    buf_init(&out, SESSION_BYTES_MAX);
    sent = session_encode(&m, &out) == 0 && send_offer(c, chain, &out);
    buf_close(&out);
    return sent;
}

void shared_offer_close(struct conn *c)
{
    if (c->offer_memory != NULL) {
        munmap(c->offer_memory, CHAIN_BYTES_MAX);
        c->offer_memory = NULL;
    }
}
