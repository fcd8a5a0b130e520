#include "cli/dev/keeper.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/listing.h"
#include "base/subprocess.h"
#include "cli/dev/child.h"
#include "cli/internal.h"

#define END_SIGNAL SIGHUP

/* Kills the children of this process, and returns their number. A child keeps
 * its pid until it is collected, so no signal can reach another process, even
 * with the /proc of another namespace. */
static unsigned kill_children(void)
{
    unsigned count = 0;

    for_each_entry (e, "/proc", NULL) {
        pid_t pid = (pid_t)strtol(e.name, NULL, 10);
        siginfo_t info;

        count += pid > 0 &&
                 waitid(P_PID, (id_t)pid, &info,
                        WEXITED | WNOHANG | WNOWAIT | __WALL) == 0 &&
                 kill(pid, SIGKILL) == 0;
    }
    return count;
}

/* The children of each killed process are adopted, and die in the next round.
 */
static _Noreturn void end_descendants(pid_t child)
{
    int child_status = SIGKILL, status;
    pid_t pid;

    kill(-child, SIGKILL);
    while (kill_children() > 0) {
        for (int wait = 0; (pid = waitpid(-1, &status, wait | __WALL)) > 0;
             wait = WNOHANG) {
            child_status = pid == child ? status : child_status;
        }
    }
    if (waitpid(-1, NULL, WNOHANG | __WALL) == 0) {
        cli_fail(
            "cannot end a process that the program has started as another "
            "user. End that process yourself");
    }
    _exit(subprocess_shell_status(child_status));
}

/* Collects exited orphans. Returns true if `child` has exited. It remains a
 * zombie, so that the number of its process group stays reserved. */
static bool collect_orphans(pid_t child)
{
    for (;;) {
        siginfo_t info = {0};

        (void)waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT);
        if (info.si_pid == 0 || info.si_pid == child) {
            return info.si_pid == child;
        }
        (void)waitpid(info.si_pid, NULL, 0);
    }
}

static _Noreturn void keep(pid_t child, const sigset_t *signals)
{
    int number = 0;

    while (number != END_SIGNAL && !collect_orphans(child)) {
        number = sigwaitinfo(signals, NULL);
        if (number == SIGTERM || number == SIGINT) {
            kill(-child, number);
        }
    }
    end_descendants(child);
}

pid_t keeper_fork(int output)
{
    sigset_t all, before;
    pid_t pid;

    /* The keeper must not miss a signal that arrives before it waits. */
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &before);
    pid = child_fork(output);
    if (pid == 0) {
        pid = prctl(PR_SET_CHILD_SUBREAPER, 1) == 0 &&
                      prctl(PR_SET_PDEATHSIG, END_SIGNAL) == 0
                  ? child_fork(-1)
                  : -1;
        if (pid < 0) {
            _exit(cli_fail("cannot start a process: %s", strerror(errno)));
        }
        if (pid > 0) {
            keep(pid, &all);
        }
    }
    sigprocmask(SIG_SETMASK, &before, NULL);
    return pid;
}

int keeper_end(pid_t *pid)
{
    int status = 0;

    if (*pid > 0) {
        kill(*pid, END_SIGNAL);
        status = subprocess_wait(*pid);
    }
    *pid = 0;
    return subprocess_shell_status(status);
}
