#include "node/files/file_session.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "node/directory/location.h"
#include "node/files/file_request.h"
#include "node/hosting/singleton.h"
#include "vfs/shared/path.h"
#include "vfs/shared/rights.h"

static void send_result(int fd, uint32_t result, const char *text)
{
    struct session_message m = {.kind = SESSION_FILE_RESULT,
                                .file = {result, text, strlen(text)}};
    struct buf out;

    buf_init(&out, SESSION_BYTES_MAX);
    if (session_encode(&m, &out) == 0) {
        (void)send(fd, out.data, out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    buf_close(&out);
}

static void answer(void *arg, uint32_t result, const char *text)
{
    int *fd = arg;

    send_result(*fd, result, text);
    if (result != FILE_PENDING) {
        close(*fd);
        free(fd);
    }
}

static bool resolve_target(struct file_call *call, const struct session_file *m)
{
    char given[PATH_MAX + TEXT_MAX + 2];
    char *real;
    bool fits;

    snprintf(given, sizeof given, "%.*s%.*s", path_prefix_length(call->path),
             call->path, (int)m->len, m->text);
    real = path_resolve_directory(given);
    fits =
        real != NULL && snprintf(call->target, PATH_MAX, "%s", real) < PATH_MAX;
    free(real);
    return fits;
}

/* A socket also leads here from a copy made of links, as by cp -al, and from a
 * directory that was moved away. Calls in those places are local. */
static uint32_t check_directory(const char *path, const struct session_file *m)
{
    size_t at = strnlen(m->text, m->len) + 1;
    uint64_t inode;
    int rv;

    if (m->len < at + sizeof inode) {
        return EINVAL;
    }
    rv = path_directory_inode(path, &inode);
    if (rv != 0) {
        return rv == -ENOENT ? FILE_LOCAL : (uint32_t)-rv;
    }
    return inode == get_le64((const uint8_t *)m->text + at) ? FILE_DONE
                                                            : FILE_LOCAL;
}

/* Returns FILE_PENDING if the call may go on, and otherwise its result. */
static uint32_t admit(struct session *s, int socket,
                      const struct session_file *m, struct file_call *call)
{
    bool renames = m->code >= FILE_RENAME && m->code <= FILE_CHECK_RENAME;
    struct peer peer;
    int rv = peer_of(socket, &peer);
    uint32_t place = check_directory(call->path, m);

    if (place != FILE_DONE || m->code == FILE_CHECK_DIRECTORY) {
        return place;
    }
    if (m->code < FILE_DELETE || m->code > FILE_IMPORT) {
        return EINVAL;
    }
    if (session_is_deposed(s)) {
        return EROFS;
    }
    rv = rv != 0 ? rv : rights_check_unlink(socket, &peer, call->path);
    if (rv == 0 && renames && !resolve_target(call, m)) {
        return FILE_OUTSIDE; /* The node cannot see that directory. */
    }
    if (rv == 0 && renames &&
        location_relative(s->db->env->data, call->target) != NULL) {
        rv = rights_check_unlink(socket, &peer, call->target);
    }
    if (rv != 0) {
        return (uint32_t)-rv;
    }
    if (m->code == FILE_DROP && m->len > 0 && m->text[0] != '\0' &&
        !resolve_target(call, m)) {
        return ENAMETOOLONG;
    }
    if (renames) {
        singleton_renames(s);
    }
    log_info("file_call", "db=%s call=%s pid=%d uid=%u", s->db->name,
             m->code < FILE_RENAME ? "delete" : "rename", (int)peer.pid,
             (unsigned)peer.uid);
    return FILE_PENDING;
}

void file_session_begin(struct session *s, int socket,
                        const struct session_file *m)
{
    struct file_call call = {
        .operation = m->code, .caller = s->singleton, .answer = answer};
    uint32_t result;
    int fd = -1;

    snprintf(call.path, sizeof call.path, "%s", s->db->path);
    result = admit(s, socket, m, &call);
    if (result == FILE_PENDING) {
        fd = fcntl(socket, F_DUPFD_CLOEXEC, 0);
        result = fd < 0 ? ENFILE : result;
    }
    if (result != FILE_PENDING) {
        send_result(socket, result, "");
        return;
    }
    call.arg = memcpy(must_alloc(sizeof fd), &fd, sizeof fd);
    file_request_begin(s->db->env->data, &call);
}
