#include "shim/run/name_call.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "shim/names/names.h"
#include "shim/run/caller.h"
#include "shim/run/handlers.h"
#include "shim/run/notices.h"
#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "shim/run/standby_files.h"
#include "shim/run/workers.h"
#include "shim/run/written_files.h"
#include "shim/syscall/syscall_db.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_private.h"

struct name {
    int directory;
    uint64_t at; /* This is its address in the program, or 0 for no name. */
};

struct name_request {
    struct name from, to;
    unsigned flags;
    bool is_link; /* It is stopped only for written_files_note(). */
};

static bool decode(const struct seccomp_data *c, struct name_request *r)
{
    switch (c->nr) {
#ifdef SYS_unlink
    case SYS_unlink:
    case SYS_rmdir:
        r->from = (struct name){AT_FDCWD, c->args[0]};
        r->flags = c->nr == SYS_rmdir ? AT_REMOVEDIR : 0;
        return true;
    case SYS_rename:
        r->to = (struct name){AT_FDCWD, c->args[1]};
        r->from = (struct name){AT_FDCWD, r->to.at == 0 ? 0 : c->args[0]};
        return true;
    case SYS_link:
        r->to = (struct name){AT_FDCWD, c->args[1]};
        r->is_link = true;
        return true;
#endif
    case SYS_linkat:
        r->to = (struct name){(int)c->args[2], c->args[3]};
        r->is_link = true;
        return true;
    case SYS_unlinkat:
        r->from = (struct name){(int)c->args[0], c->args[1]};
        r->flags = (unsigned)c->args[2];
        return true;
    case SYS_renameat:
    case SYS_renameat2:
        r->to = (struct name){(int)c->args[2], c->args[3]};
        r->from =
            (struct name){(int)c->args[0], r->to.at == 0 ? 0 : c->args[1]};
        r->flags = c->nr == SYS_renameat2 ? (unsigned)c->args[4] : 0;
        return true;
    default:
        return false;
    }
}

static bool read_path(pid_t tid, const struct name *name, char path[PATH_MAX])
{
    char text[PATH_MAX];

    return program_read_text(tid, name->at, text, sizeof text) &&
           text[0] != '\0' &&
           program_name(tid, name->directory, text, path, PATH_MAX);
}

static bool enter(struct caller *caller, const char *from, const char *to)
{
    struct caller other;
    bool shared;

    if (caller_enter(caller)) {
        return true;
    }
    if (caller->root < 0 || !caller_copy(&other, caller)) {
        return false;
    }
    shared = caller_share_root(&other, to) && caller_share_root(caller, from);
    caller_close(&other);
    return shared && caller_enter(caller);
}

/* A call that cannot be examined passes. The node then treats its effect like
 * that of a program without Marmot. */
static int decide(const struct seccomp_notif *call,
                  const struct name_request *r)
{
    char from[PATH_MAX], to[PATH_MAX];
    pid_t tid = (pid_t)call->pid;
    bool renames = r->to.at != 0;
    struct caller caller;
    int rv = NAMES_PASS;

    if (!read_path(tid, &r->from, from) ||
        (renames && !read_path(tid, &r->to, to))) {
        return SYSCALL_PASS;
    }
    workers_may_wait();
    if ((caller_has_our_root(tid) &&
         (renames ? names_rename_is_unrelated(from, to, r->flags)
                  : names_unlink_is_unrelated(from, (int)r->flags))) ||
        !caller_init(&caller, tid)) {
        return SYSCALL_PASS;
    }
    if (reply_is_awaited(call) && enter(&caller, from, renames ? to : from)) {
        rv = renames ? names_rename(AT_FDCWD, from, AT_FDCWD, to, r->flags)
                     : names_unlink(AT_FDCWD, from, (int)r->flags);
        caller_leave(&caller);
    }
    caller_close(&caller);
    if (rv == 0) {
        reply_prevent_restart(call); /* The name is gone now. */
    }
    return rv == NAMES_PASS ? SYSCALL_PASS : rv;
}

static int print_notice(const struct seccomp_notif *call, uint64_t at)
{
    char text[GUEST_LOG_BYTES];

    if (program_read_text((pid_t)call->pid, at, text, sizeof text) &&
        reply_is_awaited(call)) {
        notices_print(text);
    }
    return SYSCALL_DONE;
}

/* The filter stops the library's own calls only for a trace, or on a standby.
 */
static bool needs_no_decision(const struct seccomp_data *c)
{
    return (uint32_t)c->args[5] == NAMES_OWN_CALL;
}

/* Other flags of unlinkat() mark a message of the library. */
static bool is_refused_on_standby(pid_t tid, const struct name_request *r)
{
    return (r->to.at != 0 || r->flags == 0 || r->flags == AT_REMOVEDIR) &&
           (standby_files_refuse(tid, r->from.directory, r->from.at, 0) ||
            standby_files_refuse(tid, r->to.directory, r->to.at, 0));
}

bool name_call_answer(const struct seccomp_notif *call)
{
    struct name_request r = {0};

    if (!decode(&call->data, &r)) {
        return false;
    }
    handlers_check_at_path(call);
    if (r.to.at != 0) {
        written_files_note((pid_t)call->pid, r.to.directory, r.to.at);
    }
    if (!r.is_link && is_refused_on_standby((pid_t)call->pid, &r)) {
        reply_with(call, -EROFS, 0);
    } else if (r.is_link || needs_no_decision(&call->data)) {
        reply_with(call, SYSCALL_PASS, 0);
    } else if (r.to.at == 0 && r.flags == GUEST_LOG_FLAGS) {
        reply_with(call, print_notice(call, r.from.at), 0);
    } else if (r.to.at == 0 && r.flags == GUEST_FILTER_FLAGS) {
        /* The program has inherited every filter of the supervisor. */
        reply_with(call, prctl(PR_GET_SECCOMP) == 0 ? SYSCALL_DONE : -EPERM, 0);
    } else {
        reply_with(call, decide(call, &r), 0);
    }
    return true;
}
