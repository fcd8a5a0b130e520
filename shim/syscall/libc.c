/* Interposes libc's file functions for programs that have their own SQLite
 * compiled in, if that SQLite cannot get Marmot's VFS (builtin.h).
 *
 * Only SQLite's files are *tracked* (files.h): those whose names end in -wal or
 * -shm, and those that the program locks as SQLite does. A lock, write, sync or
 * truncation of a tracked file goes to its syscall_db, which either carries it
 * out, fails it, or lets it pass to libc. Calls on other files pass, unless
 * they would write to a managed database (guard.h).
 *
 * A short sleep after a refused write lock is taken to be SQLite's busy
 * handler, and ends early when the node offers the lock.
 *
 * Marmot's VFS also calls libc, so an SQLite that has the VFS is recognized by
 * the caller's address and left alone (covered.h). */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "base/unsupervised.h"
#include "shim/filter.h"
#include "shim/lookup.h"
#include "shim/null_name.h"
#include "shim/syscall/copied.h"
#include "shim/syscall/covered.h"
#include "shim/syscall/exclusive.h"
#include "shim/syscall/files.h"
#include "shim/syscall/guard.h"
#include "shim/syscall/syscall_db.h"
#include "vfs/client/guest_checkpoint.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_unfiltered.h"

/* Before version 1.2.4, musl defines these names as macros. */
#undef fopen64
#undef ftruncate64
#undef open64
#undef openat64
#undef pwrite64
#undef pwritev64

#define EXPORT __attribute__((visibility("default")))
#define CALLER __builtin_return_address(0)

/* The interposed libc functions. Each is looked up on first use, because some
 * programs call them before any constructor has run. */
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
    OPENAT,
    OPENAT64,
    FOPEN,
    FOPEN64,
    WRITEV,
    PWRITEV,
    PWRITEV64,
    PWRITEV2,
    PWRITEV64V2,
    FUNCTIONS
};

static const char *const names[FUNCTIONS] = {
    [OPEN] = "open",
    [OPEN64] = "open64",
    [CLOSE] = "close",
    [FCNTL] = "fcntl",
    [FCNTL64] = "fcntl64",
    [WRITE] = "write",
    [PWRITE] = "pwrite",
    [PWRITE64] = "pwrite64",
    [FSYNC] = "fsync",
    [FDATASYNC] = "fdatasync",
    [FTRUNCATE] = "ftruncate",
    [FTRUNCATE64] = "ftruncate64",
    [NANOSLEEP] = "nanosleep",
    [USLEEP] = "usleep",
    [OPENAT] = "openat",
    [OPENAT64] = "openat64",
    [FOPEN] = "fopen",
    [FOPEN64] = "fopen64",
    [WRITEV] = "writev",
    [PWRITEV] = "pwritev",
    [PWRITEV64] = "pwritev64",
    [PWRITEV2] = "pwritev2",
    [PWRITEV64V2] = "pwritev64v2",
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

static bool may_write(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY;
}

/* SQLite passes both flags. cp -a and rsync pass only O_NOFOLLOW. Before
 * version 3.31, SQLite is recognized by O_CREAT or by its address. */
static bool may_copy(int flags, const void *caller)
{
    const int of_sqlite = O_NOFOLLOW | O_CLOEXEC;

    return (flags & (O_WRONLY | O_DIRECTORY | O_PATH)) == 0 &&
           (flags & of_sqlite) != of_sqlite &&
           (flags & (O_RDWR | O_CREAT | O_APPEND)) != (O_RDWR | O_CREAT) &&
           !covered_is_exempt(caller);
}

static int opened(int fd, const char *name, int flags, const void *caller)
{
    int error = errno;

    if (may_write(flags)) {
        guard_opened(fd);
        copied_opened(fd, flags);
    }
    if (fd >= 0 && (flags & O_ACCMODE) == O_RDWR &&
        !files_opened(fd, name, caller)) {
        close(fd);
        fd = -1;
        error = EISDIR; /* After any other error, SQLite opens it read-only. */
    }
    if (fd >= 0 && may_copy(flags, caller) &&
        !guest_checkpoint_before_copy(fd)) {
        close(fd);
        fd = -1;
        error = EBUSY;
    }
    errno = error;
    return fd;
}

static bool is_filtered(void)
{
    static int filtered = -1;

    if (filtered < 0) {
        filtered = prctl(PR_GET_SECCOMP) == SECCOMP_MODE_FILTER;
    }
    return filtered;
}

/* Under a seccomp filter, adds OPEN_UNSUPERVISED to an open for writing. The
 * supervisor of `marmot run` then leaves the file to this library. */
static int unseen(int flags)
{
    return may_write(flags) && is_filtered() ? flags | OPEN_UNSUPERVISED
                                             : flags;
}

#define MODE(flags, mode)                                              \
    do {                                                               \
        va_list args;                                                  \
        va_start(args, flags);                                         \
        if (((flags) & (O_CREAT | (O_TMPFILE & ~O_DIRECTORY))) != 0) { \
            (mode) = va_arg(args, mode_t);                             \
        }                                                              \
        va_end(args);                                                  \
    } while (0)

static int open_path(int which, const char *name, int flags, mode_t mode,
                     const void *caller)
{
    int fd, lock;

    if (may_write(flags)) {
        guest_unfiltered_note_written(AT_FDCWD, name);
    }
    if (may_write(flags) && guard_refuses_open(name, flags, caller)) {
        return fail(-EACCES);
    }
    if (!exclusive_begin(AT_FDCWD, name, flags, mode, &lock)) {
        return -1;
    }
    fd = NEXT(which, int, const char *, int, ...)(name, unseen(flags), mode);
    exclusive_end(lock);
    return opened(fd, name, flags, caller);
}

EXPORT int open(const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return open_path(OPEN, name, flags, mode, CALLER);
}

EXPORT int open64(const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return open_path(OPEN64, name, flags, mode, CALLER);
}

static int next_openat(int which, int directory, const char *name, int flags,
                       mode_t mode)
{
    int fd, lock;

    if (!exclusive_begin(directory, name, flags, mode, &lock)) {
        return -1;
    }
    fd = NEXT(which, int, int, const char *, int, ...)(directory, name,
                                                       unseen(flags), mode);
    exclusive_end(lock);
    return fd;
}

static int open_below(int which, int directory, const char *name, int flags,
                      mode_t mode, const void *caller)
{
    char below[PATH_MAX + 32];
    const char *path = name;

    if (!may_write(
            flags)) { /* tar passes O_NOFOLLOW, as SQLite does in open(). */
        return opened(next_openat(which, directory, name, flags, mode), name,
                      flags & ~O_NOFOLLOW, caller);
    }
    guest_unfiltered_note_written(directory, name);
    if (directory != AT_FDCWD && !name_is_null(name) && name[0] != '/') {
        snprintf(below, sizeof below, "/proc/self/fd/%d/%s", directory, name);
        path = below;
    }
    if (guard_refuses_open(path, flags, caller)) {
        return fail(-EACCES);
    }
    return opened(next_openat(which, directory, name, flags, mode), path, flags,
                  caller);
}

EXPORT int openat(int directory, const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return open_below(OPENAT, directory, name, flags, mode, CALLER);
}

EXPORT int openat64(int directory, const char *name, int flags, ...)
{
    mode_t mode = 0;

    MODE(flags, mode);
    return open_below(OPENAT64, directory, name, flags, mode, CALLER);
}

/* With _FORTIFY_SOURCE, calls without a mode have these names. */
EXPORT int fortified_open(const char *name, int flags) __asm__("__open_2");
EXPORT int fortified_open64(const char *name, int flags) __asm__("__open64_2");
EXPORT int fortified_openat(int directory, const char *name,
                            int flags) __asm__("__openat_2");
EXPORT int fortified_openat64(int directory, const char *name,
                              int flags) __asm__("__openat64_2");

int fortified_open(const char *name, int flags)
{
    return open_path(OPEN, name, flags, 0, CALLER);
}

int fortified_open64(const char *name, int flags)
{
    return open_path(OPEN64, name, flags, 0, CALLER);
}

int fortified_openat(int directory, const char *name, int flags)
{
    return open_below(OPENAT, directory, name, flags, 0, CALLER);
}

int fortified_openat64(int directory, const char *name, int flags)
{
    return open_below(OPENAT64, directory, name, flags, 0, CALLER);
}

/* Under `marmot run`, a signal can interrupt any open that libc makes itself.
 * Programs expect that only of a FIFO or a device. */
static bool is_spurious_interrupt(const char *name)
{
    struct stat st;

    return errno == EINTR && (stat(name, &st) != 0 || S_ISREG(st.st_mode));
}

/* The writes of a stream do not come here, so the mode decides. With "r+", a
 * hosted database is opened for reading only: GDAL reads the header in that
 * mode before it calls SQLite. Mode "a" passes, because programs use it to make
 * sure that a file exists. */
static FILE *open_stream(int which, const char *name, const char *mode)
{
    bool updates = mode[0] == 'r' && strchr(mode, '+') != NULL;
    int flags = updates ? O_WRONLY : O_WRONLY | O_TRUNC;
    FILE *stream;
    int error, lock;

    if (updates || mode[0] != 'r') {
        guest_unfiltered_note_written(AT_FDCWD, name);
    }
    if ((updates || mode[0] == 'w') && guard_refuses_open(name, flags, NULL)) {
        errno = EACCES;
        return NULL;
    }
    if (updates && guard_is_hosted(name)) {
        mode = strchr(mode, 'e') != NULL ? "re" : "r";
    }
    if (!exclusive_begin(AT_FDCWD, name, exclusive_stream_flags(mode), 0,
                         &lock)) {
        return NULL;
    }
    do {
        stream = NEXT(which, FILE *, const char *, const char *)(name, mode);
    } while (stream == NULL && is_spurious_interrupt(name));
    exclusive_end(lock);
    error = errno;
    if (stream != NULL && mode[0] == 'r' &&
        !guest_checkpoint_before_copy(fileno(stream))) {
        (void)fclose(stream);
        stream = NULL;
        error = EBUSY;
    }
    errno = error;
    return stream;
}

EXPORT FILE *fopen(const char *name, const char *mode)
{
    return open_stream(FOPEN, name, mode);
}

EXPORT FILE *fopen64(const char *name, const char *mode)
{
    return open_stream(FOPEN64, name, mode);
}

EXPORT int close(int fd)
{
    if (files_any()) {
        files_closed(fd);
    }
    guard_closed(fd);
    copied_closing(fd);
    return NEXT(CLOSE, int, int)(fd);
}

/* ---- locks --------------------------------------------------------------- */

/* With strict reads, the supervisor would stop every lock of the program. */
static int next_control(int which, int fd, int command, void *argument)
{
    static int marks = -1;

    if (marks < 0) {
        marks = guest_settings_strict_reads() && is_filtered();
    }
    if (marks && command == F_SETLK) {
        return (int)syscall(SYS_fcntl, fd, command, argument, 0, 0,
                            NAMES_OWN_CALL);
    }
    return NEXT(which, int, int, int, ...)(fd, command, argument);
}

static int lock(int which, int fd, int command, struct flock *l,
                const void *caller)
{
    struct shim_file *f = files_get(fd);
    int answer;

    /* A connection skips the first lock if another one is reading. */
    if (f == NULL && covered_has_sqlite(caller)) {
        guard_exempt(fd);
    } else if (f == NULL ||
               (syscall_db_is_first_lock(l) && !files_is_still(f, fd))) {
        f = covered_has_sqlite(caller) ? NULL : files_locked(fd);
    }
    answer = f == NULL ? SYSCALL_PASS : files_lock(f, fd, l, caller);
    if (answer == SYSCALL_PASS) {
        answer = next_control(which, fd, command, l);
        if (answer == 0 || f == NULL || errno != EAGAIN ||
            !files_managed_now(f)) {
            return answer;
        }
        answer = files_lock(f, fd, l, caller);
        answer = answer == SYSCALL_PASS ? -EAGAIN : answer;
    }
    return answer == SYSCALL_DONE ? 0 : fail(answer);
}

/* Each stack frame that a system call returns through slows a reader down, so
 * calls for other files are forwarded as tail calls. */
static int control(int which, int fd, int command, void *argument,
                   const void *caller)
{
    if ((command == F_SETLK || command == F_SETLKW) && argument != NULL &&
        (files_get(fd) != NULL || syscall_db_is_file_lock(argument))) {
        return lock(which, fd, command, argument, caller);
    }
    return next_control(which, fd, command, argument);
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

/* ---- writes -------------------------------------------------------------- */

/* `offset` is -1 for the file position. SQLite has just moved there, and moves
 * again before its next write. Returns enum syscall_answer or -errno. */
static int decide_write(int fd, const void *bytes, size_t len, off_t offset)
{
    struct shim_file *f = files_get(fd);

    if (f != NULL) {
        return files_write(f, fd, bytes, len,
                           offset < 0 ? files_place(fd) : offset);
    }
    return guard_refuses_write(fd, bytes, len, offset) ? -EIO : SYSCALL_PASS;
}

static ssize_t written(int answer, size_t len)
{
    return answer == SYSCALL_DONE ? (ssize_t)len : fail(answer);
}

EXPORT ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    int answer = decide_write(fd, bytes, len, offset);

    return answer != SYSCALL_PASS ? written(answer, len)
                                  : NEXT(PWRITE, ssize_t, int, const void *,
                                         size_t, off_t)(fd, bytes, len, offset);
}

EXPORT ssize_t pwrite64(int fd, const void *bytes, size_t len, off_t offset)
{
    int answer = decide_write(fd, bytes, len, offset);

    return answer != SYSCALL_PASS ? written(answer, len)
                                  : NEXT(PWRITE64, ssize_t, int, const void *,
                                         size_t, off_t)(fd, bytes, len, offset);
}

EXPORT ssize_t write(int fd, const void *bytes, size_t len)
{
    int answer = decide_write(fd, bytes, len, -1);

    return answer != SYSCALL_PASS ? written(answer, len)
                                  : NEXT(WRITE, ssize_t, int, const void *,
                                         size_t)(fd, bytes, len);
}

static bool refuses_vector(int fd, const struct iovec *parts, int count,
                           off_t offset)
{
    struct shim_file *f = files_get(fd);

    return f != NULL
               ? files_write_vector(f, fd) != SYSCALL_PASS
               : count > 0 && guard_refuses_write(fd, parts[0].iov_base,
                                                  parts[0].iov_len, offset);
}

EXPORT ssize_t writev(int fd, const struct iovec *parts, int count)
{
    return refuses_vector(fd, parts, count, -1)
               ? fail(-EIO)
               : NEXT(WRITEV, ssize_t, int, const struct iovec *, int)(
                     fd, parts, count);
}

EXPORT ssize_t pwritev(int fd, const struct iovec *parts, int count,
                       off_t offset)
{
    return refuses_vector(fd, parts, count, offset)
               ? fail(-EIO)
               : NEXT(PWRITEV, ssize_t, int, const struct iovec *, int, off_t)(
                     fd, parts, count, offset);
}

EXPORT ssize_t pwritev64(int fd, const struct iovec *parts, int count,
                         off_t offset)
{
    return refuses_vector(fd, parts, count, offset)
               ? fail(-EIO)
               : NEXT(PWRITEV64, ssize_t, int, const struct iovec *, int,
                      off_t)(fd, parts, count, offset);
}

EXPORT ssize_t pwritev2(int fd, const struct iovec *parts, int count,
                        off_t offset, int flags)
{
    return refuses_vector(fd, parts, count, offset)
               ? fail(-EIO)
               : NEXT(PWRITEV2, ssize_t, int, const struct iovec *, int, off_t,
                      int)(fd, parts, count, offset, flags);
}

EXPORT ssize_t pwritev64v2(int fd, const struct iovec *parts, int count,
                           off_t offset, int flags)
{
    return refuses_vector(fd, parts, count, offset)
               ? fail(-EIO)
               : NEXT(PWRITEV64V2, ssize_t, int, const struct iovec *, int,
                      off_t, int)(fd, parts, count, offset, flags);
}

/* Returns true if the call has succeeded or failed, with its result in *result.
 * Returns false if the call must go to libc. */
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

static int resize(int which, int fd, off_t size)
{
    int result;

    if (files_get(fd) == NULL && guard_refuses_truncate(fd)) {
        return fail(-EIO);
    }
    return done(files_truncate(fd), &result)
               ? result
               : NEXT(which, int, int, off_t)(fd, size);
}

EXPORT int ftruncate(int fd, off_t size)
{
    return resize(FTRUNCATE, fd, size);
}

EXPORT int ftruncate64(int fd, off_t size)
{
    return resize(FTRUNCATE64, fd, size);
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
