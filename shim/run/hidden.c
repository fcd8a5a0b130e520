#include "shim/run/hidden.h"

#include <stdatomic.h>
#include <stdio.h>

#include "shim/run/notices.h"
#include "shim/run/program.h"
#include "vfs/client/guest_report.h"

#define MESSAGE                                                               \
    "cannot inspect %s (pid %d), so it may not open files for "               \
    "reading and writing. "                                                   \
    "The process is not dumpable, usually because it has changed its user. "  \
    "Start marmot run as that user, grant CAP_SYS_PTRACE, or use LD_PRELOAD " \
    "instead"

void hidden_report(pid_t tid)
{
    static _Atomic pid_t reported;
    struct guest_program program = guest_report_program(program_of(tid));
    char text[sizeof MESSAGE + 64];

    if (program_is_hidden(tid) &&
        atomic_exchange(&reported, program.pid) != program.pid) {
        snprintf(text, sizeof text, MESSAGE, program.name, program.pid);
        notices_print(text);
        guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, program.name, text);
    }
}
