#include "shim/run/descendants.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "shim/run/program.h"

static bool is_bystander(const struct bystanders *b, pid_t pid)
{
    for (unsigned i = 0; i < b->count; i++) {
        if (b->inherited[i] != 0 &&
            (pid == b->inherited[i] ||
             program_descends_from(pid, b->inherited[i]))) {
            return true;
        }
    }
    return b->mirror != NULL && pid == *b->mirror;
}

pid_t descendants_next(DIR *proc, const struct bystanders *b)
{
    const struct dirent *e;

    if (proc == NULL) {
        return 0;
    }
    while ((e = readdir(proc)) != NULL) {
        pid_t pid = (pid_t)strtol(e->d_name, NULL, 10);

        if (program_descends_from(pid, getpid()) && !is_bystander(b, pid)) {
            return pid;
        }
    }
    closedir(proc);
    return 0;
}

/* A `pid` of 0 stands for any child. */
static bool has_child(pid_t pid)
{
    siginfo_t info;

    return waitid(pid != 0 ? P_PID : P_ALL, (id_t)pid, &info,
                  WEXITED | WNOHANG | WNOWAIT) == 0;
}

void bystanders_find(struct bystanders *b)
{
    DIR *proc = has_child(0) ? opendir("/proc") : NULL;

    for (pid_t pid; (pid = descendants_next(proc, b)) != 0;) {
        if (b->count < BYSTANDERS_MAX && has_child(pid)) {
            b->inherited[b->count++] = pid;
        }
    }
}

void descendants_signal(int signal_number, const struct bystanders *b)
{
    DIR *proc = opendir("/proc");

    for (pid_t pid; (pid = descendants_next(proc, b)) != 0;) {
        kill(pid, signal_number);
    }
}
