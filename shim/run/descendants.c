#include "shim/run/descendants.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/process_tree.h"

bool bystanders_include(const struct bystanders *b, pid_t pid)
{
    return (b->mirror != NULL && pid == *b->mirror) ||
           process_is_within(pid, b->inherited, b->count);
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
    if (!has_child(0)) {
        return;
    }
    for_each_descendant (p, getpid(), NULL) {
        if (b->count < BYSTANDERS_MAX && !bystanders_include(b, p.pid) &&
            has_child(p.pid)) {
            b->inherited[b->count++] = p.pid;
        }
    }
}

void descendants_signal(int signal_number, const struct bystanders *b)
{
    for_each_descendant (p, getpid(), NULL) {
        if (!bystanders_include(b, p.pid)) {
            kill(p.pid, signal_number);
        }
    }
}
