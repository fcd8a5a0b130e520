#include "shim/run/reply.h"

#include <errno.h>
#include <sys/ioctl.h>

#include "shim/run/program.h"
#include "shim/syscall/syscall_db.h"

static int listener;
static struct regions regions;

void reply_setup(int from, const struct regions *r)
{
    listener = from;
    regions = *r;
}

bool reply_is_awaited(const struct seccomp_notif *call)
{
    return ioctl(listener, SECCOMP_IOCTL_NOTIF_ID_VALID, &call->id) == 0;
}

void reply_with(const struct seccomp_notif *call, int what, int64_t value)
{
    struct seccomp_notif_resp reply = {.id = call->id};

    if (what == SYSCALL_PASS) {
        reply.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    } else if (what == SYSCALL_DONE) {
        reply.val = value;
    } else {
        reply.error = what;
    }
    /* This fails only if the thread has been killed. */
    (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
}

int reply_free_number(const struct seccomp_notif *call, enum region region)
{
    struct stat st;

    for (int n = regions.first[region]; n < regions.first[region + 1]; n++) {
        if (!program_stat((pid_t)call->pid, n, &st)) {
            return n;
        }
    }
    return -1;
}

int reply_lend(const struct seccomp_notif *call, int fd, int number,
               uint32_t flags, bool as_answer)
{
    struct seccomp_notif_addfd add = {
        .id = call->id,
        .flags = SECCOMP_ADDFD_FLAG_SETFD |
                 (as_answer ? SECCOMP_ADDFD_FLAG_SEND : 0),
        .srcfd = (uint32_t)fd,
        .newfd = (uint32_t)number,
        .newfd_flags = flags};

    return ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add) < 0 ? -errno : 0;
}
