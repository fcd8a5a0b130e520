/* Starts child processes, and waits for them. Needs only libc. */
#ifndef BASE_SUBPROCESS_H
#define BASE_SUBPROCESS_H

#include <signal.h>
#include <sys/types.h>

/* Returns the set of the given signals. SIGNAL_SET(0) is empty. */
#define SIGNAL_SET(...) signal_set((const int[]){__VA_ARGS__, 0})
sigset_t signal_set(const int *numbers);

/* Works like fork(). Unless `death_signal` is 0, the child gets that signal
 * when the calling thread exits. Unless `mask` is NULL, it becomes the child's
 * signal mask. */
pid_t subprocess_fork(int death_signal, const sigset_t *mask);

/* Requests the death signal in a child, and exits if `parent` has already gone.
 * A change of the user cancels the request, so call this after that change. */
void subprocess_tie_to(pid_t parent, int death_signal);

enum { SUBPROCESS_INHERIT = -2, SUBPROCESS_NULL = -1 };

/* Executes `file` in a new process, and searches PATH as execvp() does. Each of
 * the standard `streams` is a descriptor, the caller's own stream, or
 * /dev/null. `mask` is as above. Returns the pid, or -errno. */
pid_t subprocess_spawn(const char *file, char *const argv[], char *const envp[],
                       const int streams[3], const sigset_t *mask);

/* Waits until the child exits, and returns its wait status. Returns -1 if `pid`
 * is no child, as after a failed fork(). */
int subprocess_wait(pid_t pid);

/* Turns a wait status into the exit status that a shell would report. */
int subprocess_shell_status(int status);

#endif
