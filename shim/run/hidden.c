#include "shim/run/hidden.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <syslog.h>
#include <unistd.h>

#include "shim/run/program.h"
#include "vfs/client/guest_report.h"

#define MESSAGE                                                               \
    "marmot: cannot inspect %s (pid %d), so it may not open files for "       \
    "reading and writing. "                                                   \
    "The process is not dumpable, usually because it has changed its user. "  \
    "Start marmot run as that user, grant CAP_SYS_PTRACE, or use LD_PRELOAD " \
    "instead"

static char errors_path[32];

void hidden_setup(int errors)
{
    snprintf(errors_path, sizeof errors_path, "/proc/self/fd/%d", errors);
}

/* A socket, as systemd provides, cannot be reopened. */
static void print(const char *text)
{
    int fd = open(errors_path,
                  O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

    if (fd < 0) {
        syslog(LOG_ERR, "%s", text);
        return;
    }
    dprintf(fd, "%s\n", text);
    close(fd);
}

void hidden_report(pid_t tid)
{
    static _Atomic pid_t reported;
    struct guest_program program = guest_report_program(program_of(tid));
    char text[sizeof MESSAGE + 64];

    if (program_is_hidden(tid) &&
        atomic_exchange(&reported, program.pid) != program.pid) {
        snprintf(text, sizeof text, MESSAGE, program.name, program.pid);
        print(text);
        guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, program.name, text);
    }
}
