#include "base/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

sigset_t signal_set(const int *numbers)
{
    sigset_t set;

    sigemptyset(&set);
    for (; *numbers != 0; numbers++) {
        sigaddset(&set, *numbers);
    }
    return set;
}

void subprocess_tie_to(pid_t parent, int death_signal)
{
    (void)prctl(PR_SET_PDEATHSIG, (long)death_signal);
    if (getppid() != parent) {
        _exit(EXIT_FAILURE);
    }
}

pid_t subprocess_fork(int death_signal, const sigset_t *mask)
{
    pid_t parent = getpid(), child = fork();

    if (child == 0 && death_signal != 0) {
        subprocess_tie_to(parent, death_signal);
    }
    if (child == 0 && mask != NULL) {
        sigprocmask(SIG_SETMASK, mask, NULL);
    }
    return child;
}

pid_t subprocess_spawn(const char *file, char *const argv[], char *const envp[],
                       const int streams[3], const sigset_t *mask)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    pid_t child = 0;
    int error = 0;

    posix_spawnattr_init(&attributes);
    if (mask != NULL) {
        posix_spawnattr_setsigmask(&attributes, mask);
        posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    }
    posix_spawn_file_actions_init(&actions);
    for (int to = 0; error == 0 && to <= STDERR_FILENO; to++) {
        if (streams[to] == SUBPROCESS_NULL) {
            error = posix_spawn_file_actions_addopen(&actions, to, "/dev/null",
                                                     O_RDWR, 0);
        } else if (streams[to] != SUBPROCESS_INHERIT) {
            error = posix_spawn_file_actions_adddup2(&actions, streams[to], to);
        }
    }
    if (error == 0) {
        error = posix_spawnp(&child, file, &actions, &attributes, argv, envp);
    }
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return error == 0 ? child : -error;
}

int subprocess_wait(pid_t pid)
{
    int status = -1;

    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
}

int subprocess_shell_status(int status)
{
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}
