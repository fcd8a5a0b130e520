/* Gives the node access to a database that a program copies to a managed path.
 * The functions keep errno. */
#ifndef SHIM_SYSCALL_COPIED_H
#define SHIM_SYSCALL_COPIED_H

/* `flags` are those of open(). `fd` may be negative. */
void copied_opened(int fd, int flags);
/* Call this before `fd` is closed. */
void copied_closing(int fd);

#endif
