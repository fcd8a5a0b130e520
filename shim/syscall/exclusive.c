/* The node reserves the name in the cluster, and the program then creates the
 * file itself, so the kernel decides between the programs of one host.
 *
 * A new file does not show whether it will be a database. So every name is
 * reserved, except those of lock files and temporary files, which must work on
 * each host and without the node. A name with a database's suffix is never such
 * an exception. */
#include "shim/syscall/exclusive.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/match.h"
#include "base/path.h"
#include "shim/null_name.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"
#include "vfs/shared/reserve_request.h"
#include "vfs/shared/uploads.h"

#define WAIT_MS 5000u
#define RETRY_MS 20
/* A dying node leaves at most two requests in a row with an empty answer. */
#define EMPTY_ANSWERS_OF_EARLIER_NODE 3u

/* This process has last copied a claim into the directory with this inode. */
static _Atomic uint64_t copied_directory;

int exclusive_stream_flags(const char *mode)
{
    return mode[0] != 'r' && memchr(mode, 'x', strcspn(mode, ",")) != NULL
               ? O_WRONLY | O_CREAT | O_EXCL
               : 0;
}

bool exclusive_names_database(const char *name)
{
    static const char *const patterns[] = {"*.db",      "*.db3",  "*.sqlite",
                                           "*.sqlite3", "*.s3db", NULL};

    return matches_any(name, patterns, FNM_CASEFOLD);
}

static bool is_local_file(const char *base, int flags, mode_t mode)
{
    static const char *const patterns[] = {
        ".*",    "lock",  "*[-._]lock", "*.lck",     "*.pid",         "*.tmp",
        "*-wal", "*-shm", "*-marmot",   "*-journal", "*-mj??????9??", NULL};
    bool is_like_mkstemp = (flags & O_ACCMODE) == O_RDWR && mode == 0600;

    return !exclusive_names_database(base) &&
           (is_like_mkstemp || matches_any(base, patterns, FNM_CASEFOLD));
}

/* cp -a and tar copy the claim too. Without extended attributes, only the
 * copying process can tell such a directory from -db-dir. */
static bool is_copy(const char *top)
{
    struct stat st;

    if (getxattr(top, "user.marmot", NULL, 0) >= 0 || errno == ENODATA) {
        return !managed_is_root(top);
    }
    return stat(top, &st) == 0 && st.st_ino == copied_directory;
}

/* Writes an enum reserve_answer and its reason to `answer`. */
static void ask(const char *path, char *answer, size_t size)
{
    uint64_t until_ms = clock_ms() + WAIT_MS;
    unsigned empty = 0;

    for (uint64_t now_ms; (now_ms = clock_ms()) < until_ms;) {
        int rv =
            guest_folder_reserve(path, (int)(until_ms - now_ms), answer, size);

        empty = rv == 0 ? empty + 1 : 0;
        if (empty == EMPTY_ANSWERS_OF_EARLIER_NODE) {
            answer[0] = RESERVE_LOCAL;
            return;
        }
        /* A stopping node gives no reason, or a text in lower case. */
        if (rv == ERR_READONLY && answer[0] < 'a' &&
            (answer[0] != RESERVE_UNKNOWN || answer[1] != '\0')) {
            return;
        }
        (void)poll(NULL, 0, rv == 0 ? 0 : RETRY_MS);
    }
    snprintf(answer, size,
             "%cits node does not answer. Start the node, and try again",
             RESERVE_UNKNOWN);
}

/* Returns 0 or an errno. */
static int interpret(const char *path, const char *answer)
{
    if (answer[0] == RESERVE_GRANTED || answer[0] == RESERVE_LOCAL ||
        (answer[0] == RESERVE_UNAVAILABLE && !exclusive_names_database(path))) {
        return 0;
    }
    if (answer[0] == RESERVE_EXISTS) {
        return EEXIST;
    }
    guest_log(SQLITE_BUSY,
              "cannot create %s exclusively, because another host may have "
              "that name: %s",
              path, answer + 1);
    return answer[0] == RESERVE_UNAVAILABLE ? EACCES : EBUSY;
}

/* The first `len` bytes of `path` are -db-dir. Returns 0 or an errno. */
__attribute__((noinline)) static int reserve(const char *path, size_t len,
                                             int *lock)
{
    struct flock byte = reserve_lock_of(path + len, F_RDLCK);
    bool visible = guest_folder_is_visible(path);
    char top[PATH_MAX], answer[512];
    struct stat st;

    snprintf(top, sizeof top, "%.*s", (int)len, path);
    if (uploads_include(path) || (visible && is_copy(top))) {
        return 0;
    }
    if (lstat(path, &st) == 0) {
        return EEXIST; /* The file may be gone before the kernel looks. */
    }
    if (errno != ENOENT) {
        return errno;
    }
    *lock = open(top, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*lock < 0 && errno != EACCES) {
        return errno;
    }
    if (visible && *lock >= 0 && fcntl(*lock, F_OFD_SETLK, &byte) == 0) {
        ask(path, answer, sizeof answer);
    } else {
        snprintf(answer, sizeof answer,
                 "%cthis program cannot read the top of -db-dir. Mount all of "
                 "-db-dir, and give the program's user access",
                 RESERVE_UNAVAILABLE);
    }
    return interpret(path, answer);
}

/* Returns the path, which the caller frees, or NULL and sets errno. */
static char *resolve(int directory, const char *name)
{
    char *below, *path;

    if (directory == AT_FDCWD || name[0] == '/') {
        return path_resolve_directory(name);
    }
    if (asprintf(&below, "/proc/self/fd/%d/%s", directory, name) < 0) {
        return NULL;
    }
    path = path_resolve_directory(below);
    free(below);
    return path;
}

/* Returns 0 or an errno. The kernel reports a path that has no directory. */
static int decide(int directory, const char *name, int flags, mode_t mode,
                  int *lock)
{
    const char *base = path_name(name);
    bool is_claim = strcmp(base, CLAIM_FILE) == 0;
    uint64_t inode;
    size_t len;
    char *path;
    int error = 0;

    if (base[0] == '\0' || (!is_claim && is_local_file(base, flags, mode))) {
        return 0;
    }
    path = resolve(directory, name);
    if (path == NULL) {
        return errno == ENOMEM || errno == EIO ? errno : 0;
    }
    if (is_claim) {
        copied_directory = path_directory_inode(path, &inode) == 0 ? inode : 0;
    } else if ((len = managed_claim_find(path)) > 0) {
        error = reserve(path, len, lock);
    }
    free(path);
    return error;
}

bool exclusive_begin(int directory, const char *name, int flags, mode_t mode,
                     int *lock)
{
    int before, error;

    *lock = -1;
    if (!exclusive_is_requested(flags) || name_is_null(name)) {
        return true;
    }
    before = errno;
    error = decide(directory, name, flags, mode, lock);
    errno = error != 0 ? error : before;
    if (error != 0) {
        exclusive_end(*lock);
        *lock = -1;
    }
    return error == 0;
}

void exclusive_end(int lock)
{
    close_if_open(lock);
}
