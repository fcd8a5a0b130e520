#include "vfs/client/guest_report.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_io.h"
#include "base/sidecar.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_socket.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/slot_word.h"
#include "wire/session.h"

#define REPEAT_MS 10000
#define REPORT_BYTES 512
#define RECENT_MS 2000
#define RECENT_MAX 64

/* This ring has the latest refusals, by the hash of their path. */
static struct {
    _Atomic uint64_t path, until_ms;
} recent[RECENT_MAX];
static atomic_uint refusals;

static struct iovec with_terminator(const char *text)
{
    return (struct iovec){(void *)(uintptr_t)text, strlen(text) + 1};
}

static _Atomic bool has_opened;

bool guest_report_has_opened(void)
{
    return has_opened;
}

void guest_report_trace(enum trace_event event, enum trace_method method,
                        const char *path, const char *why)
{
    const char *trace = guest_settings_trace();
    int error = errno;
    int fd = trace == NULL ? -1 : open(trace, O_WRONLY | O_APPEND | O_CLOEXEC);

    if (event == TRACE_OPENED) {
        has_opened = true;
    }
    if (fd >= 0) {
        char head[] = {(char)event, (char)method};
        const char no_vfs[] = {(char)guest_report_why_no_vfs(), '\0'};
        bool is_libc = method == TRACE_LIBC && event != TRACE_FAILED;
        const struct iovec record[] = {{head, sizeof head},
                                       with_terminator(path),
                                       with_terminator(is_libc ? no_vfs : why)};

        (void)!writev(fd, record, 3);
        close(fd);
    }
    errno = error;
}

static uint64_t hash_text(uint64_t hash, const char *text)
{
    for (; *text != '\0'; text++) {
        hash = hash * 31 + (uint8_t)*text;
    }
    return hash;
}

bool guest_report_was_refused(const char *path)
{
    uint64_t hash = hash_text(0, path);

    for (unsigned i = 0; i < RECENT_MAX; i++) {
        if (recent[i].path == hash && clock_ms() < recent[i].until_ms) {
            return true;
        }
    }
    return false;
}

/* A busy handler or a retry loop meets the same refusal many times. */
static bool is_repetition(const char *path, pid_t program, const char *why)
{
    static _Atomic uint64_t last;
    uint64_t key = (uint64_t)program << 32 | clock_ms() / REPEAT_MS;

    key = hash_text(hash_text(key, path), why);
    return atomic_exchange(&last, key) == key;
}

struct guest_program guest_report_program(pid_t pid)
{
    struct guest_program program = {pid != 0 ? pid : getpid(), "a program"};
    char file[32];

    snprintf(file, sizeof file, "/proc/%d/comm", program.pid);
    (void)file_read_start(file, O_NOFOLLOW, program.name,
                          sizeof program.name - 1);
    program.name[strcspn(program.name, "\n")] = '\0';
    return program;
}

static bool send_to_database(const char *path, const char *text)
{
    const struct session_message m = {.kind = SESSION_REPORT,
                                      .text = {false, text, strlen(text)}};
    char marker[PATH_MAX + 16];
    uint8_t bytes[GUEST_LOG_BYTES + 64];
    /* This buffer cannot grow, because a signal handler must not allocate. */
    struct buf out = {.data = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    int fd;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    if (guest_socket_connect(marker, &fd) != 0) {
        return false;
    }
    if (session_encode(&m, &out) == 0) {
        (void)send(fd, out.data, out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    close(fd);
    return true;
}

/* A new file has no socket of its own (node/directory/folder_news.c). */
static bool send_to_directory(const char *path, const char *text)
{
    size_t len = managed_claim_find(path);
    struct iovec parts[] = {with_terminator(path + len), with_terminator(text)};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const struct msghdr m = {.msg_name = &to,
                             .msg_namelen = sizeof to,
                             .msg_iov = parts,
                             .msg_iovlen = 2};
    char name[PATH_MAX + sizeof FOLDER_SOCKET], target[PATH_MAX];
    bool sent = false;
    int file, fd;

    snprintf(name, sizeof name, "%.*s" FOLDER_SOCKET, (int)len, path);
    file = len == 0 ? -1
                    : open(marker_socket(name, target),
                           O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) {
        return false;
    }
    snprintf(to.sun_path, sizeof to.sun_path, "/proc/self/fd/%d", file);
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        sent = sendmsg(fd, &m, MSG_DONTWAIT) > 0;
        close(fd);
    }
    close(file);
    return sent;
}

bool guest_report_send(const char *path, const char *text)
{
    return send_to_database(path, text) || send_to_directory(path, text);
}

void guest_report_refusal_of(const char *path,
                             const struct guest_program *program,
                             const char *why)
{
    unsigned next = atomic_fetch_add(&refusals, 1) % RECENT_MAX;
    char text[REPORT_BYTES];

    recent[next].path = hash_text(0, path);
    recent[next].until_ms = clock_ms() + RECENT_MS;
    if (is_repetition(path, program->pid, why)) {
        return;
    }
    if (strncmp(why, path, strlen(path)) == 0) {
        guest_log(SQLITE_WARNING, "%s", why);
    } else {
        guest_log(SQLITE_WARNING, "%s: %s", path, why);
    }
    guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, path, why);
    snprintf(text, sizeof text, "%s (pid %d): %s", program->name, program->pid,
             why);
    (void)guest_report_send(path, text);
}

void guest_report_refusal(const char *path, pid_t program, const char *why)
{
    struct guest_program named = guest_report_program(program);

    guest_report_refusal_of(path, &named, why);
}

static _Atomic enum no_vfs_reason no_vfs = NO_VFS_NOT_FOUND;

void guest_report_no_vfs(enum no_vfs_reason reason)
{
    /* The search for an old SQLite follows, and fails for a vaguer reason. */
    if (no_vfs != NO_VFS_TOO_OLD) {
        no_vfs = reason;
    }
}

enum no_vfs_reason guest_report_why_no_vfs(void)
{
    return no_vfs;
}
