#include "vfs/client/guest_unfiltered.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_stored.h"

#define NAME_PREFIX "marmot-run-"
#define REPLY_MS 2000

static char at_load[UNFILTERED_NAME_CHARS + UNFILTERED_KEY_CHARS + 1];

__attribute__((constructor)) static void read_variable(void)
{
    const char *value = secure_getenv(UNFILTERED_VARIABLE);

    if (value == NULL && marmot_preload_unfiltered != NULL) {
        value = marmot_preload_unfiltered();
    }
    if (value != NULL && strlen(value) == sizeof at_load - 1) {
        memcpy(at_load, value, sizeof at_load);
    }
}

const char *guest_unfiltered(void)
{
    return at_load[0] != '\0' ? at_load : NULL;
}

socklen_t guest_unfiltered_address(const char *value, struct sockaddr_un *out)
{
    *out = (struct sockaddr_un){.sun_family = AF_UNIX};
    snprintf(out->sun_path + 1, sizeof out->sun_path - 1, NAME_PREFIX "%.*s",
             UNFILTERED_NAME_CHARS, value);
    return offsetof(struct sockaddr_un, sun_path) + sizeof NAME_PREFIX +
           UNFILTERED_NAME_CHARS;
}

bool guest_unfiltered_send(const char *text)
{
    struct iovec parts[] = {
        {at_load + UNFILTERED_NAME_CHARS, UNFILTERED_KEY_CHARS},
        {(void *)(uintptr_t)text, strlen(text)}};
    struct sockaddr_un to;
    struct msghdr m = {.msg_name = &to, .msg_iov = parts, .msg_iovlen = 2};
    struct pollfd reply = {.events = POLLIN};

    if (guest_unfiltered() == NULL) {
        return false;
    }
    m.msg_namelen = guest_unfiltered_address(at_load, &to);
    reply.fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (reply.fd < 0) {
        return true;
    }
    /* With only the family, bind() chooses an address for the reply. */
    if (bind(reply.fd, (struct sockaddr *)&to, sizeof to.sun_family) == 0 &&
        sendmsg(reply.fd, &m, MSG_DONTWAIT) > 0) {
        (void)poll(&reply, 1, REPLY_MS);
    }
    (void)syscall(SYS_close, reply.fd);
    return true;
}

/* A signal handler may open a file on a small stack. */
__attribute__((noinline)) static void trace_written(int directory,
                                                    const char *name)
{
    char path[32] = "/proc/self/cwd", buffer[PATH_MAX];
    ssize_t len = 0;

    if (directory != AT_FDCWD) {
        snprintf(path, sizeof path, "/proc/self/fd/%d", directory);
    }
    if (name[0] != '/') {
        len = readlink(path, buffer, sizeof buffer - 1);
    }
    if (len >= 0) {
        snprintf(buffer + len, sizeof buffer - (size_t)len, "%s%s",
                 len > 0 ? "/" : "", name);
        guest_report_trace(TRACE_WRITTEN, TRACE_NO_METHOD, buffer, "");
    }
}

void guest_unfiltered_note_written(int directory, const char *name)
{
    const char *trace =
        guest_unfiltered() != NULL ? guest_settings_trace() : NULL;
    int error = errno;

    if (trace != NULL && name != NULL && strcmp(name, trace) != 0) {
        trace_written(directory, name);
    }
    guest_stored_note(directory, name);
    errno = error;
}
