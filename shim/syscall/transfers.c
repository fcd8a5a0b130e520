/* The calls of libc that change a file without passing the data through the
 * program. SQLite uses none of them, so they fail on a replicated database. */
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <unistd.h>

#include "shim/lookup.h"
#include "shim/syscall/exclusive.h"
#include "shim/syscall/files.h"
#include "shim/syscall/guard.h"
#include "shim/syscall/syscall_db.h"

/* Before version 1.2.4, musl defines these names as macros. */
#undef creat64
#undef fallocate64
#undef freopen64
#undef sendfile64
#undef truncate64

#define EXPORT __attribute__((visibility("default")))
#define NEXT(name, cache) ((__typeof__(&(name)))next(#name, &(cache)))

static void *next(const char *name, void **cache)
{
    void *function = __atomic_load_n(cache, __ATOMIC_RELAXED);

    if (function == NULL) {
        function = lookup_next(name);
        __atomic_store_n(cache, function, __ATOMIC_RELAXED);
    }
    return function;
}

/* Sets errno if it returns true. */
static bool refuses(int fd)
{
    struct shim_file *f = files_get(fd);
    bool refused = f != NULL ? files_write_vector(f, fd) != SYSCALL_PASS
                             : guard_refuses_truncate(fd);

    if (refused) {
        errno = EIO;
    }
    return refused;
}

EXPORT ssize_t sendfile(int to, int from, off_t *offset, size_t len)
{
    static void *cache;

    return refuses(to) ? -1 : NEXT(sendfile, cache)(to, from, offset, len);
}

EXPORT ssize_t copy_file_range(int from, off_t *from_offset, int to,
                               off_t *to_offset, size_t len, unsigned flags)
{
    static void *cache;

    return refuses(to) ? -1
                       : NEXT(copy_file_range, cache)(from, from_offset, to,
                                                      to_offset, len, flags);
}

EXPORT ssize_t splice(int from, off_t *from_offset, int to, off_t *to_offset,
                      size_t len, unsigned flags)
{
    static void *cache;

    return refuses(to) ? -1
                       : NEXT(splice, cache)(from, from_offset, to, to_offset,
                                             len, flags);
}

/* Reserving space changes no page. */
EXPORT int fallocate(int fd, int mode, off_t offset, off_t len)
{
    static void *cache;

    return (mode & ~FALLOC_FL_KEEP_SIZE) != 0 && refuses(fd)
               ? -1
               : NEXT(fallocate, cache)(fd, mode, offset, len);
}

/* Sets errno if it returns true. */
static bool refuses_name(const char *name)
{
    bool refused = guard_refuses_open(name, O_WRONLY | O_TRUNC, NULL);

    if (refused) {
        errno = EACCES;
    }
    return refused;
}

EXPORT int truncate(const char *name, off_t size)
{
    static void *cache;

    return refuses_name(name) ? -1 : NEXT(truncate, cache)(name, size);
}

/* The next three functions truncate a file without calling our open(). */

EXPORT int creat(const char *name, mode_t mode)
{
    static void *cache;

    return refuses_name(name) ? -1 : NEXT(creat, cache)(name, mode);
}

EXPORT FILE *freopen(const char *name, const char *mode, FILE *stream)
{
    static void *cache;
    int lock = -1;
    bool refused = (mode[0] == 'w' && refuses_name(name)) ||
                   !exclusive_begin(AT_FDCWD, name,
                                    exclusive_stream_flags(mode), 0, &lock);
    int error = errno;
    /* A failed call must still close the stream. An empty name always fails. */
    FILE *result = NEXT(freopen, cache)(refused ? "" : name, mode, stream);

    exclusive_end(lock);
    if (refused) {
        errno = error;
    }
    return result;
}

EXPORT int posix_spawn_file_actions_addopen(posix_spawn_file_actions_t *actions,
                                            int fd, const char *name, int flags,
                                            mode_t mode)
{
    static void *cache;
    int lock;

    if (!exclusive_begin(AT_FDCWD, name, flags, mode, &lock)) {
        return errno;
    }
    /* The reservation can end before the child creates the file. */
    exclusive_end(lock);
    if (lock >= 0 && exclusive_names_database(name)) {
        return EACCES;
    }
    return (flags & O_TRUNC) != 0 && refuses_name(name)
               ? EACCES
               : NEXT(posix_spawn_file_actions_addopen, cache)(
                     actions, fd, name, flags, mode);
}

_Static_assert(sizeof(off_t) == 8, "the 64-bit variants are aliases");
EXPORT ssize_t sendfile64(int to, int from, off_t *offset, size_t len)
    __attribute__((alias("sendfile")));
EXPORT int fallocate64(int fd, int mode, off_t offset, off_t len)
    __attribute__((alias("fallocate")));
EXPORT int creat64(const char *name, mode_t mode)
    __attribute__((alias("creat")));
EXPORT FILE *freopen64(const char *name, const char *mode, FILE *stream)
    __attribute__((alias("freopen")));
EXPORT int truncate64(const char *name, off_t size)
    __attribute__((alias("truncate")));
