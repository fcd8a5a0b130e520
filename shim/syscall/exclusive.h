/* Makes an exclusive creation in -db-dir succeed on at most one host. */
#ifndef SHIM_SYSCALL_EXCLUSIVE_H
#define SHIM_SYSCALL_EXCLUSIVE_H

#include <fcntl.h>

static inline bool exclusive_is_requested(int flags)
{
    return (flags & (O_CREAT | O_EXCL | O_PATH)) == (O_CREAT | O_EXCL);
}

/* Returns the flags of open() that fopen() uses for the letter "x", or 0. */
int exclusive_stream_flags(const char *mode);

/* Returns true for a name such as a.db or a.sqlite3. */
bool exclusive_names_database(const char *name);

/* Call this before openat(2), with its arguments. It blocks for up to 5 s.
 * Returns false and sets errno if the call must fail. Otherwise it keeps errno,
 * and the caller passes *lock to exclusive_end() after the call. *lock is -1 if
 * the file needs no reservation. */
bool exclusive_begin(int directory, const char *name, int flags, mode_t mode,
                     int *lock);
/* Keeps errno. */
void exclusive_end(int lock);

#endif
