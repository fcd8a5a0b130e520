#include "shim/run/read_only_call.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/file_io.h"
#include "shim/run/caller.h"
#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "shim/syscall/syscall_db.h"
#include "shim/syscall/syscall_db_main.h"
#include "vfs/client/guest_settings.h"

/* A driver with locks on open file descriptions skips the pending byte. */
static bool begins_to_read(const struct seccomp_notif *call,
                           const struct flock *l)
{
    int command = (int)call->data.args[1];

    return syscall_db_is_first_lock(l) ||
           ((command == F_OFD_SETLK || command == F_OFD_SETLKW) &&
            l->l_type == F_RDLCK && syscall_db_is_file_lock(l));
}

static int decide(const char *path, int fd)
{
    static const struct flock first = {
        .l_type = F_RDLCK, .l_start = SYSCALL_PENDING, .l_len = 1};
    struct syscall_db *d;
    struct stat st;
    int what;

    d = fstat(fd, &st) == 0 ? syscall_db_new(path, &st) : NULL;
    if (d == NULL) {
        return -EPERM;
    }
    what = syscall_db_lock_main(d, fd, &first);
    syscall_db_free(d);
    return what;
}

bool read_only_call_needs_check(const struct seccomp_notif *call,
                                const struct flock *l)
{
    return guest_settings_strict_reads() && begins_to_read(call, l);
}

int read_only_call_check(const struct seccomp_notif *call)
{
    pid_t tid = (pid_t)call->pid;
    int number = (int)call->data.args[0], fd, what = -EPERM;
    char entry[32], path[PATH_MAX];
    struct caller caller;

    if (!program_name(tid, number, "", path, sizeof path) ||
        !caller_init(&caller, tid)) {
        return what;
    }
    *strrchr(path, '/') = '\0';
    snprintf(entry, sizeof entry, "fd/%d", number);
    fd = program_open(tid, entry, O_RDONLY | O_NONBLOCK);
    if (fd >= 0 && reply_is_awaited(call) && caller_enter(&caller)) {
        what = decide(path, fd);
        caller_leave(&caller);
    }
    close_if_open(fd);
    caller_close(&caller);
    return what;
}
