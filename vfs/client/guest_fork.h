/* fork(): a child closes its copies of the sockets to the node, at once.
 *
 * Otherwise the node would not see the session of a dead parent end while a
 * child lives. The child keeps everything else until it closes the files
 * (guest_file.c). */
#ifndef VFS_GUEST_FORK_H
#define VFS_GUEST_FORK_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct guest_client;

/* The process's pid, in a page that the kernel empties in every child, however
 * it was forked. NULL where the kernel has no such page. Use these two only
 * through guest_fork_pid(). */
[[gnu::visibility("hidden")]] extern _Atomic pid_t *_Atomic guest_fork_own_pid;
pid_t guest_fork_find_pid(void);

/* getpid(), without a system call where the kernel allows it. Each statement
 * needs it several times. */
static inline pid_t guest_fork_pid(void)
{
    _Atomic pid_t *known = guest_fork_own_pid;
    pid_t pid = known != NULL ? *known : 0;

    return pid != 0 ? pid : guest_fork_find_pid();
}

/* From now on c->fd is closed and set to -1 in every forked child. */
void guest_fork_watch(struct guest_client *c);
void guest_fork_forget(struct guest_client *c);

/* The first of all clients of this process for which `is` says true, or NULL.
 * `is` is called under a lock. */
struct guest_client *guest_fork_find(bool (*is)(const struct guest_client *c,
                                                const void *arg),
                                     const void *arg);

#endif
