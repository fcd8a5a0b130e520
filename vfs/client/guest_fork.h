/* fork(): a child closes its copies of the sockets to the node, at once.
 *
 * Otherwise the node would not see the session of a dead parent end while a
 * child lives. The child keeps everything else until it closes the files
 * (guest_file.c). */
#ifndef VFS_GUEST_FORK_H
#define VFS_GUEST_FORK_H

#include <stdbool.h>
#include <sys/types.h>

struct guest_client;

/* getpid(), without a system call where the kernel allows it. */
pid_t guest_fork_pid(void);

/* From now on c->fd is closed and set to -1 in every forked child. */
void guest_fork_watch(struct guest_client *c);
void guest_fork_forget(struct guest_client *c);

/* The first of all clients of this process for which `is` says true, or NULL.
 * `is` is called under a lock. */
struct guest_client *guest_fork_find(bool (*is)(const struct guest_client *c,
                                                const void *arg),
                                     const void *arg);

#endif
