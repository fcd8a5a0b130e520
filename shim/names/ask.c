/* Sends a rename or a delete to the node, and waits for its result. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/limits.h"
#include "base/sidecar.h"
#include "shim/names/internal.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_singleton.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/path.h"
#include "vfs/shared/rights.h"

/* The node reports every second that it is still working. */
#define SILENCE_US 8000000u
/* The node closes a database's socket for a moment while it renames a file. */
#define ATTEMPTS 3u
#define RETRY_MS 20

/* The node may see the directories under other paths than a container does. */
static void append_relative(struct buf *out, const char *path,
                            const char *target)
{
    size_t common = 0;

    for (size_t i = 0; path[i] != '\0' && path[i] == target[i]; i++) {
        common = path[i] == '/' ? i + 1 : common;
    }
    for (const char *at = path + common; (at = strchr(at, '/')) != NULL; at++) {
        (void)buf_append(out, "../", 3);
    }
    (void)buf_append(out, target + common, strlen(target + common));
}

static int encode(const char *path, enum file_operation operation,
                  const char *target, struct buf *out)
{
    struct session_message m;
    struct buf relative;
    uint64_t inode;
    uint8_t directory[1 + sizeof inode] = {0};
    int rv = path_directory_inode(path, &inode);

    if (rv != 0) {
        return rv;
    }
    buf_init(&relative, TEXT_MAX);
    if (target != NULL) {
        append_relative(&relative, path, target);
    }
    put_le64(directory + 1, inode);
    (void)buf_append(&relative, directory, sizeof directory);
    if (guest_singleton_message(&m)) {
        (void)session_encode(&m, out);
    }
    m = (struct session_message){
        .kind = SESSION_FILE,
        .file = {operation, (const char *)relative.data, relative.len}};
    rv = relative.err != 0              ? -ENAMETOOLONG
         : session_encode(&m, out) != 0 ? -ENOMEM
                                        : 0;
    buf_close(&relative);
    return rv;
}

static int take_result(const char *path, const struct session_message *m,
                       char *saved)
{
    const struct session_file *f = &m->file;

    if (m->kind != SESSION_FILE_RESULT) { /* The node refuses the connection. */
        return m->refused.reason == REASON_READONLY ? -EACCES : -EBUSY;
    }
    if (f->code == FILE_DONE && saved != NULL &&
        memchr(f->text, '/', f->len) == NULL) {
        snprintf(saved, NAME_MAX + 1, "%.*s", (int)f->len, f->text);
    }
    if (f->code == FILE_DONE || f->code >= FILE_PENDING) {
        return (int)f->code;
    }
    guest_log(SQLITE_IOERR, "cannot rename or delete %s: %s: %.*s", path,
              err_str(-(int)f->code), (int)f->len, f->text);
    return -(int)f->code;
}

/* The node sends FILE_PENDING before it proposes anything. */
static int await_result(int fd, const char *path, char *saved)
{
    int result = FILE_NO_NODE, rv = 0;
    struct buf in;

    buf_init(&in, SESSION_BYTES_MAX);
    while (rv == 0 && (result == FILE_NO_NODE || result == FILE_PENDING)) {
        struct session_message m;
        size_t used;

        rv = session_decode(in.data, in.len, &m, &used);
        if (rv == ERR_SHORT) {
            rv = guest_socket_receive(fd, &in, clock_us() + SILENCE_US, NULL);
        } else if (rv == 0) {
            result = take_result(path, &m, saved);
            buf_consume(&in, used);
        }
    }
    buf_close(&in);
    if (rv == 0 || (rv == ERR_CLOSED && result == FILE_NO_NODE)) {
        return result;
    }
    guest_log(SQLITE_IOERR,
              "the outcome of a rename or delete of %s is unknown, because the "
              "node did not answer (%s). See marmot list",
              path, err_str(rv));
    return -EIO;
}

static int ask_once(const char *path, const struct buf *request, char *saved)
{
    struct iovec bytes = {request->data, request->len};
    char marker[PATH_MAX];
    struct peer node;
    size_t left;
    int fd, rv = guest_socket_connect(
                sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET), &fd);

    if (rv != 0) {
        return rv == -EACCES || rv == -EMFILE || rv == -ENFILE ? rv
                                                               : FILE_NO_NODE;
    }
    rv = peer_of(fd, &node) == 0 && rights_trust_names(fd, &node, path) &&
                 guest_socket_send(fd, &bytes, 1, SILENCE_US, &left) == 0
             ? await_result(fd, path, saved)
             : FILE_NO_NODE;
    close(fd);
    return rv;
}

int ask_node(const char *path, enum file_operation operation,
             const char *target, char saved[NAME_MAX + 1])
{
    struct buf request;
    int rv;

    buf_init(&request, SESSION_BYTES_MAX);
    rv = encode(path, operation, target, &request);
    rv = rv != 0 ? rv : ask_once(path, &request, saved);
    for (unsigned i = 1; i < ATTEMPTS && rv == FILE_NO_NODE; i++) {
        (void)poll(NULL, 0, RETRY_MS);
        rv = ask_once(path, &request, saved);
    }
    buf_close(&request);
    return rv;
}

int ask_without_node(const char *path)
{
    if (access(path, F_OK) != 0) {
        return -errno; /* Another program was first. */
    }
    guest_log(SQLITE_BUSY,
              "cannot rename, replace or delete %s: its node is stopped. "
              "Start the node, and try again. If no node "
              "uses this directory any more, run the command without Marmot",
              path);
    return -EBUSY;
}
