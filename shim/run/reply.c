#include "shim/run/reply.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "shim/run/program.h"
#include "shim/run/workers.h"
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

/* The thread first waits interruptibly. Whenever it wakes up after we have
 * received its call, it goes on to wait for fatal signals only. A request for a
 * descriptor wakes it, and this one fails, since no limit allows the number.
 * For the same reason, an open that reply_lend() has served is not restarted.
 */
void reply_prevent_restart(const struct seccomp_notif *call)
{
    struct seccomp_notif_addfd add = {.id = call->id,
                                      .flags = SECCOMP_ADDFD_FLAG_SETFD,
                                      .srcfd = STDIN_FILENO,
                                      .newfd = INT_MAX};

    (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add);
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
    /* After a failed commit, the repeated call would find nothing to do. */
    if (what < 0 && what != -EAGAIN) {
        reply_prevent_restart(call);
    }
    workers_resume();
    /* This fails only if the thread has been killed. */
    (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &reply);
}

static bool is_free(pid_t tid, int number)
{
    struct file_id file;

    return !program_file(tid, number, &file) && errno == ENOENT;
}

/* Returns a low free number below `end`, or -1. Each probe is a system call,
 * and the numbers in use mostly form one run from `first`. */
static int find_free(pid_t tid, int first, int end)
{
    int used = first - 1, unused = first;

    for (int step = 1; !is_free(tid, unused); step *= 2) {
        if (unused == end - 1) {
            while (first < end && !is_free(tid, first)) {
                first++;
            }
            return first < end ? first : -1;
        }
        used = unused;
        unused = used + step < end ? used + step : end - 1;
    }
    while (unused - used > 1) {
        int middle = (used + unused) / 2;

        *(is_free(tid, middle) ? &unused : &used) = middle;
    }
    return unused;
}

/* The kernel refuses a number above the program's soft limit. */
static int lend_in(const struct seccomp_notif *call,
                   struct seccomp_notif_addfd *add, const int bounds[2])
{
    int number = find_free((pid_t)call->pid, bounds[0], bounds[1]);

    add->newfd = (uint32_t)number;
    return number < 0 ? -1 : ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, add);
}

/* This is the last resort, because select() relies on a low limit. */
static bool raise_limit(pid_t tid)
{
    rlim_t needed = (rlim_t)regions.first[BAND_HIGH][REGIONS];
    struct rlimit limit;

    if (prlimit(tid, RLIMIT_NOFILE, NULL, &limit) != 0 ||
        limit.rlim_cur >= needed) {
        return false;
    }
    limit.rlim_cur = needed;
    return prlimit(tid, RLIMIT_NOFILE, &limit, NULL) == 0;
}

int reply_lend(const struct seccomp_notif *call, int fd, enum region region,
               uint32_t flags)
{
    struct seccomp_notif_addfd add = {.id = call->id,
                                      .flags = SECCOMP_ADDFD_FLAG_SETFD,
                                      .srcfd = (uint32_t)fd,
                                      .newfd_flags = flags};
    int number = lend_in(call, &add, &regions.first[BAND_HIGH][region]);

    if (number < 0) {
        number = lend_in(call, &add, &regions.first[BAND_LOW][region]);
    }
    if (number < 0 && reply_is_awaited(call) && raise_limit((pid_t)call->pid)) {
        number = lend_in(call, &add, &regions.first[BAND_HIGH][region]);
    }
    return number;
}

int reply_give(const struct seccomp_notif *call, int fd, uint32_t flags)
{
    struct seccomp_notif_addfd add = {
        .id = call->id, .srcfd = (uint32_t)fd, .newfd_flags = flags};
    int number = ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add);

    return number < 0 ? -errno : number;
}

int reply_replace(const struct seccomp_notif *call, int fd, int number)
{
    struct seccomp_notif_addfd add = {.id = call->id,
                                      .flags = SECCOMP_ADDFD_FLAG_SETFD,
                                      .srcfd = (uint32_t)fd,
                                      .newfd = (uint32_t)number,
                                      .newfd_flags = O_CLOEXEC};

    return ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add);
}
