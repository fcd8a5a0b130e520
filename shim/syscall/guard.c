#include "shim/syscall/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "shim/no_sqlite.h"
#include "shim/syscall/covered.h"
#include "shim/syscall/delivered.h"
#include "shim/syscall/files.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_unopened.h"
#include "vfs/client/guest_uri.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"
#include "vfs/shared/slot_word.h"

/* Higher descriptors are always UNKNOWN. */
#define DESCRIPTORS_MAX (1 << 20)

enum state {
    UNKNOWN, /* It was inherited or duplicated, or is a socket or a pipe. */
    OPENED,  /* It is a file that has not been written yet. */
    CHECKED, /* It was no hosted database at its first write. */
    EXEMPT
};

/* Only the pages that are used take memory. */
static uint8_t states[DESCRIPTORS_MAX];

static enum state state_of(int fd)
{
    return (unsigned)fd < DESCRIPTORS_MAX
               ? __atomic_load_n(&states[fd], __ATOMIC_RELAXED)
               : UNKNOWN;
}

static void set_state(int fd, enum state state)
{
    if ((unsigned)fd < DESCRIPTORS_MAX && state_of(fd) != state) {
        __atomic_store_n(&states[fd], (uint8_t)state, __ATOMIC_RELAXED);
    }
}

void guard_opened(int fd)
{
    set_state(fd, OPENED);
}

void guard_exempt(int fd)
{
    set_state(fd, EXEMPT);
}

void guard_closed(int fd)
{
    set_state(fd, UNKNOWN);
}

static bool refuse(const char *path)
{
    no_sqlite();
    guest_report_refusal(path, 0, UNLOCKED_REFUSAL);
    return true;
}

/* ---- opening ------------------------------------------------------------- */

/* SQLite locks a database before it opens the WAL. Refusing the WAL to others
 * also stops an engine whose writes bypass libc, as with io_uring. */
static bool refuses_sidecar(const char *name, size_t len, int flags)
{
    bool copies = (flags & (O_WRONLY | O_TRUNC | O_EXCL)) != 0;
    char *base = strndup(name, len);
    char *path = base == NULL ? NULL : path_resolve(base);
    bool refused = path != NULL &&
                   (copies ? unlocked_is_hosted(path)
                           : !files_has_database(path) &&
                                 managed_confirm_absence(path) != 0 &&
                                 !managed_is_misnamed(name)) &&
                   refuse(path);

    free(path);
    free(base);
    return refused;
}

static bool is_guarded_sidecar(const char *suffix, int flags)
{
    return strcmp(suffix, SIDECAR_WAL) == 0 ||
           (strcmp(suffix, SIDECAR_JOURNAL) == 0 && (flags & O_WRONLY) != 0) ||
           (strcmp(suffix, SIDECAR_SHM) == 0 &&
            (flags & (O_WRONLY | O_TRUNC)) != 0);
}

/* Returns the allocated path of the hosted database `name`, or NULL. */
static char *resolve_hosted(const char *name)
{
    struct stat st;
    char *path = stat(name, &st) == 0 && unlocked_has_pages(&st)
                     ? path_resolve(name)
                     : NULL;

    if (path != NULL && !unlocked_is_hosted(path)) {
        free(path);
        return NULL;
    }
    return path;
}

static bool refuses_overwrite(const char *name)
{
    char *path = resolve_hosted(name);
    bool refused = path != NULL && refuse(path);

    free(path);
    return refused;
}

bool guard_is_hosted(const char *name)
{
    int error = errno;
    char *path = name == NULL ? NULL : resolve_hosted(name);
    bool hosted = path != NULL;

    free(path);
    errno = error;
    return hosted;
}

static bool looks_like_sqlite(int flags)
{
    const int of_sqlite = O_RDWR | O_NOFOLLOW | O_CLOEXEC;

    return (flags & (of_sqlite | O_TRUNC)) == of_sqlite;
}

/* sqlite-jdbc is built for a libc that has no O_CLOEXEC. */
static bool is_for_vfs(int flags, const void *caller)
{
    return covered_is_exempt(caller) ||
           (looks_like_sqlite(flags | O_CLOEXEC) && covered_has_sqlite(caller));
}

/* After EACCES, SQLite opens the file read-only. */
static bool refuses_on_replica(const char *name, int flags, const void *caller)
{
    return looks_like_sqlite(flags) && !is_for_vfs(flags, caller) &&
           slot_demands_read_only(name);
}

/* A tool that saves or copies a file opens it for writing only. */
static bool refuses_uri(const char *name, int flags)
{
    char why[UNOPENED_WHY_BYTES];

    if (name == NULL || (flags & O_RDWR) == 0 || !guest_uri_is_unparsed(name)) {
        return false;
    }
    no_sqlite();
    guest_uri_report(name, 0, why);
    return true;
}

bool guard_refuses_open(const char *name, int flags, const void *caller)
{
    /* libc answers a null name with EFAULT. */
    const char *suffix = name == NULL ? NULL : strrchr(name, '-');
    int error = errno;
    bool refused =
        refuses_uri(name, flags) || !delivered_prepare_open(name, flags) ||
        (suffix != NULL && is_guarded_sidecar(suffix, flags)
             ? !is_for_vfs(flags, caller) &&
                   refuses_sidecar(name, (size_t)(suffix - name), flags)
             : name != NULL && ((flags & O_TRUNC) != 0
                                    ? refuses_overwrite(name)
                                    : refuses_on_replica(name, flags, caller)));

    errno = error;
    return refused;
}

/* ---- writing ----
 * A signal handler may write on a small stack, so the functions with a path
 * have frames of their own. */

__attribute__((noinline)) static bool refuses_hosted(int fd)
{
    char path[PATH_MAX];

    return files_path(fd, path) && unlocked_is_hosted(path) && refuse(path);
}

__attribute__((noinline)) static bool refuses_commit(int fd, bool positional)
{
    char path[PATH_MAX];
    int error = errno;
    bool refused = (positional || lseek(fd, 0, SEEK_CUR) == 0) &&
                   files_path(fd, path) &&
                   unlocked_is_commit(fd, path, positional) && refuse(path);

    errno = error;
    return refused;
}

bool guard_refuses_truncate(int fd)
{
    struct stat st;
    int error = errno;

    if (state_of(fd) >= CHECKED) {
        return false;
    }
    /* Another preloaded library may get here while it initializes, and its
     * fstat() would wait for that to end. */
    if (syscall(SYS_fstat, fd, &st) == 0 && unlocked_has_pages(&st) &&
        refuses_hosted(fd)) {
        return true;
    }
    set_state(fd, CHECKED);
    errno = error;
    return false;
}

bool guard_refuses_write(int fd, const void *bytes, size_t len, off_t offset)
{
    enum state state = state_of(fd);

    /* A server must not pay a system call for each socket. */
    if (state == UNKNOWN && offset < 0 && len % UNLOCKED_PAGE_BYTES_MIN != 0) {
        set_state(fd, CHECKED);
        return false;
    }
    return (state < CHECKED && guard_refuses_truncate(fd)) ||
           (state != EXEMPT && offset <= 0 &&
            unlocked_is_first_page(bytes, len) &&
            refuses_commit(fd, offset == 0));
}
