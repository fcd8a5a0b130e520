/* Programs that have an SQLite of their own, but call libc for their files:
 * better-sqlite3, sqlite-jdbc, wheels, cgo, Rust's "bundled".
 *
 * Of all that a program opens only what SQLite opens is remembered: files that
 * end in -wal or -shm, and those that it locks as SQLite does. Everything else
 * passes with a look at a table that is mostly not there.
 *
 * An SQLite that has our VFS is left alone (shim_covers): the VFS calls libc
 * for its files, too. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#include "shim/filter.h"
#include "shim/lookup.h"
#include "shim/syscall/files.h"
#include "shim/syscall/syscall_db.h"
#include "vfs/client/guest_checkpoint.h"

#define EXPORT __attribute__((visibility("default")))
#define CALLER __builtin_return_address(0)

/* The functions behind ours. Some programs call them before any constructor has
 * run, so each is looked for when it is needed. */
enum {
    OPEN,
    OPEN64,
    CLOSE,
    FCNTL,
    FCNTL64,
    WRITE,
    PWRITE,
    PWRITE64,
    FSYNC,
    FDATASYNC,
    FTRUNCATE,
    FTRUNCATE64,
    NANOSLEEP,
    USLEEP,
    FUNCTIONS
};

static const char *const names[FUNCTIONS] = {
    [OPEN] = "open",           [OPEN64] = "open64",
    [CLOSE] = "close",         [FCNTL] = "fcntl",
    [FCNTL64] = "fcntl64",     [WRITE] = "write",
    [PWRITE] = "pwrite",       [PWRITE64] = "pwrite64",
    [FSYNC] = "fsync",         [FDATASYNC] = "fdatasync",
    [FTRUNCATE] = "ftruncate", [FTRUNCATE64] = "ftruncate64",
    [NANOSLEEP] = "nanosleep", [USLEEP] = "usleep",
};
static void *found[FUNCTIONS];

static void *next(int which)
{
    void *function = __atomic_load_n(&found[which], __ATOMIC_RELAXED);

    if (function == NULL) {
        function = lookup_next(names[which]);
        __atomic_store_n(&found[which], function, __ATOMIC_RELAXED);
    }
    return function;
}

#define NEXT(which, type, ...) ((type(*)(__VA_ARGS__))next(which))

static int fail(int answer)
{
    errno = -answer;
    return -1;
}

/* ---- open, close --------------------------------------------------------- */

static int opened(int fd, const char *name, int flags, const void *caller)
{
    int error = errno;

    if (fd >= 0 && (flags & O_ACCMODE) == O_RDWR) {
        files_opened(fd, name, caller);
    } else if (fd >= 0 && (flags & (O_ACCMODE | O_NOFOLLOW | O_DIRECTORY |
                                    O_PATH)) == O_RDONLY) {
        guest_checkpoint_before_copy(fd); /* SQLite passes O_NOFOLLOW. */
    }
    errno = error;
    return fd;
}

/* Under `marmot run` our own files are not for the supervisor. */
static int unseen(int flags)
{
    static int filtered = -1;

    if ((flags & O_ACCMODE) != O_RDWR) {
        return flags;
    }
    if (filtered < 0) {
        filtered = prctl(PR_GET_SECCOMP) == SECCOMP_MODE_FILTER;
    }
    return filtered ? flags | OPEN_BY_LIBC : flags;
}

#define MODE(flags, mode)                               \
    do {                                                \
        va_list args;                                   \
        va_start(args, flags);                          \
        if (((flags) & (O_CREAT | __O_TMPFILE)) != 0) { \
            (mode) = va_arg(args, mode_t);              \
        }                                               \
        va_end(args);                                   \
    } while (0)

EXPORT int open(const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return opened(
        NEXT(OPEN, int, const char *, int, ...)(name, unseen(flags), mode),
        name, flags, CALLER);
}

EXPORT int open64(const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return opened(
        NEXT(OPEN64, int, const char *, int, ...)(name, unseen(flags), mode),
        name, flags, CALLER);
}

EXPORT int close(int fd)
{
    if (files_any()) {
        files_closed(fd);
    }
    return NEXT(CLOSE, int, int)(fd);
}

/* ---- locks --------------------------------------------------------------- */

static int lock(int which, int fd, int command, struct flock *l,
                const void *caller)
{
    struct shim_file *f = files_get(fd);
    int answer;

    if (syscall_db_is_first_lock(l) && (f == NULL || !files_is_still(f, fd))) {
        f = files_locked(fd, caller);
    }
    answer = f == NULL ? SYSCALL_PASS : files_lock(f, fd, l);
    if (answer == SYSCALL_PASS) {
        answer = NEXT(which, int, int, int, ...)(fd, command, l);
        if (answer == 0 || f == NULL || errno != EAGAIN ||
            !files_managed_now(f)) {
            return answer;
        }
        answer = files_lock(f, fd, l);
        answer = answer == SYSCALL_PASS ? -EAGAIN : answer;
    }
    return answer == SYSCALL_DONE ? 0 : fail(answer);
}

/* Every frame that a system call returns through costs a reader time, so what
 * is none of ours is passed on as the last thing. */
static int control(int which, int fd, int command, void *argument,
                   const void *caller)
{
    if ((command == F_SETLK || command == F_SETLKW) && argument != NULL &&
        (files_get(fd) != NULL || syscall_db_is_first_lock(argument))) {
        return lock(which, fd, command, argument, caller);
    }
    return NEXT(which, int, int, int, ...)(fd, command, argument);
}

/* These are fcntl and fcntl64. With a va_list the compiler makes no tail call,
 * and Linux passes a variadic pointer like a declared one on every processor.
 */
EXPORT int shim_fcntl(int fd, int command, void *argument) __asm__("fcntl");
EXPORT int shim_fcntl64(int fd, int command, void *argument) __asm__("fcntl64");

int shim_fcntl(int fd, int command, void *argument)
{
    return control(FCNTL, fd, command, argument, CALLER);
}

int shim_fcntl64(int fd, int command, void *argument)
{
    return control(FCNTL64, fd, command, argument, CALLER);
}

/* ---- the WAL ------------------------------------------------------------- */

/* True when it has been done, with its result in *n. */
static bool wrote(int fd, const void *bytes, size_t len, off_t offset,
                  ssize_t *n)
{
    struct shim_file *f = files_get(fd);
    int answer =
        f == NULL ? SYSCALL_PASS : files_write(f, fd, bytes, len, offset);

    if (answer == SYSCALL_PASS) {
        return false;
    }
    *n = answer == SYSCALL_DONE ? (ssize_t)len : fail(answer);
    return true;
}

EXPORT ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    ssize_t n;

    return files_any() && wrote(fd, bytes, len, offset, &n)
               ? n
               : NEXT(PWRITE, ssize_t, int, const void *, size_t, off_t)(
                     fd, bytes, len, offset);
}

EXPORT ssize_t pwrite64(int fd, const void *bytes, size_t len, off_t offset)
{
    ssize_t n;

    return files_any() && wrote(fd, bytes, len, offset, &n)
               ? n
               : NEXT(PWRITE64, ssize_t, int, const void *, size_t, off_t)(
                     fd, bytes, len, offset);
}

/* SQLite has just moved to the place, and moves again before the next one. */
EXPORT ssize_t write(int fd, const void *bytes, size_t len)
{
    ssize_t n;

    return files_any() && files_get(fd) != NULL &&
                   wrote(fd, bytes, len, files_place(fd), &n)
               ? n
               : NEXT(WRITE, ssize_t, int, const void *, size_t)(fd, bytes,
                                                                 len);
}

/* True when it has been done, or not, with its result in *result. */
static bool done(int answer, int *result)
{
    *result = answer < 0 ? fail(answer) : 0;
    return answer != SYSCALL_PASS;
}

EXPORT int fsync(int fd)
{
    int result;

    return files_any() && done(files_sync(fd), &result)
               ? result
               : NEXT(FSYNC, int, int)(fd);
}

EXPORT int fdatasync(int fd)
{
    int result;

    return files_any() && done(files_sync(fd), &result)
               ? result
               : NEXT(FDATASYNC, int, int)(fd);
}

EXPORT int ftruncate(int fd, off_t size)
{
    return files_any() && files_truncate(fd) == SYSCALL_DONE
               ? 0
               : NEXT(FTRUNCATE, int, int, off_t)(fd, size);
}

EXPORT int ftruncate64(int fd, off_t size)
{
    return files_any() && files_truncate(fd) == SYSCALL_DONE
               ? 0
               : NEXT(FTRUNCATE64, int, int, off_t)(fd, size);
}

/* ---- the busy handler ---------------------------------------------------- */

EXPORT int nanosleep(const struct timespec *time, struct timespec *left)
{
    if (files_any() && time != NULL && time->tv_sec == 0 &&
        syscall_db_sleep((uint64_t)time->tv_nsec / 1000)) {
        return 0;
    }
    return NEXT(NANOSLEEP, int, const struct timespec *, struct timespec *)(
        time, left);
}

EXPORT int usleep(useconds_t microseconds)
{
    return files_any() && syscall_db_sleep(microseconds)
               ? 0
               : NEXT(USLEEP, int, useconds_t)(microseconds);
}
