#include "shim/run/unserved.h"

#include <stdatomic.h>
#include <stdio.h>

#include "shim/run/notices.h"
#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"

#define HIDDEN                                                                \
    "cannot inspect %s (pid %d), so it may not open files for "               \
    "reading and writing. "                                                   \
    "The process is not dumpable, usually because it has changed its user. "  \
    "Start marmot run as that user, grant CAP_SYS_PTRACE, or use LD_PRELOAD " \
    "instead"
#define UNREACHABLE                                                       \
    "refused a call of %s (pid %d), because marmot run cannot reach the " \
    "file with that program's user and root directory. Check the path, "  \
    "start marmot run as that user and inside its sandbox, or raise the " \
    "limit of open files"

int unserved_refuse(const struct seccomp_notif *call, int err)
{
    static _Atomic pid_t reported;
    pid_t tid = (pid_t)call->pid;
    struct guest_program program = guest_report_program(program_of(tid));
    bool hidden = program_is_hidden(tid);
    char text[GUEST_LOG_BYTES];

    if (reply_is_awaited(call) &&
        atomic_exchange(&reported, program.pid) != program.pid) {
        snprintf(text, sizeof text, hidden ? HIDDEN : UNREACHABLE, program.name,
                 program.pid);
        notices_print(text);
        guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, program.name, text);
    }
    return err;
}
