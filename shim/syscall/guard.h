/* Applies the rules of unlocked.h to the calls that this process makes to libc.
 *
 * Every open and write of the program comes here. A descriptor is therefore
 * examined only at its first write, and again if it writes a page 1. Nothing
 * here takes a lock or allocates memory for a write to an ordinary file. */
#ifndef SHIM_SYSCALL_GUARD_H
#define SHIM_SYSCALL_GUARD_H

#include <stddef.h>
#include <sys/types.h>

/* Each of these three reports the refusal if it returns true. */

/* `flags` ask for write access, and the code at `caller` makes the call. */
bool guard_refuses_open(const char *name, int flags, const void *caller);
/* `offset` is -1 for a write at the file position. */
bool guard_refuses_write(int fd, const void *bytes, size_t len, off_t offset);
bool guard_refuses_truncate(int fd);

/* Returns true if `name` is a hosted database with content. */
bool guard_is_hosted(const char *name);

/* The program has opened `fd` for writing. */
void guard_opened(int fd);
/* An SQLite that has our VFS has locked `fd`, so the VFS checks its writes. */
void guard_exempt(int fd);
void guard_closed(int fd);

#endif
