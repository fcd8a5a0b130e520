/* Decides about an open() that the filter has stopped:
 *
 * 1. Read the name from the program's memory. Most files are clearly unrelated
 *    to any database, and the call then passes at once.
 * 2. With the program's identity (caller.h), find out whether the file is a
 *    managed database, or its -wal or -shm.
 * 3. If so, open the file here, and install the descriptor in the program under
 *    a number from the file's region (shim/filter.h). The filter then stops the
 *    program's locks and writes on it. The descriptor is recorded in the
 *    process's *use* of the database (served.h).
 *
 * An exclusive creation in -db-dir first reserves its name (exclusive.h).
 *
 * An open fails if it would truncate a hosted database, or would let the
 * program write locally to a database that must be replicated. SQLite retries
 * most failed opens read-only, so EISDIR is returned where it must not. */
#include "shim/run/open_call.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/match.h"
#include "base/path.h"
#include "base/unsupervised.h"
#include "shim/run/caller.h"
#include "shim/run/handlers.h"
#include "shim/run/late_claim.h"
#include "shim/run/local_watch.h"
#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "shim/run/served.h"
#include "shim/run/unserved.h"
#include "shim/run/workers.h"
#include "shim/run/written_files.h"
#include "shim/syscall/exclusive.h"
#include "shim/syscall/syscall_db.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_local.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/client/guest_unopened.h"
#include "vfs/client/guest_uri.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/path.h"
#include "vfs/shared/slot_word.h"

static pthread_mutex_t opening = PTHREAD_MUTEX_INITIALIZER;

static bool is_marker(const char *name)
{
    struct stat st;

    return stat(name, &st) == 0 && marker_is_valid(name, &st);
}

static const char *directory_socket(const char *path, char name[PATH_MAX + 16])
{
    snprintf(name, PATH_MAX + 16, "%.*s" FOLDER_SOCKET,
             path_prefix_length(path), path);
    return name;
}

/* Returns true if `path` may be a new database in a node's directory. */
static bool may_be_kept(const char *path)
{
    char name[PATH_MAX + 16];
    struct stat st;

    return is_marker(directory_socket(path, name)) &&
           (stat(path, &st) != 0 || st.st_size == 0);
}

/* Finds the database that the file `name` belongs to, and which of its files
 * this is. Returns false if no managed database has the file. *found gets the
 * result of managed_confirm_absence(), which is too slow to repeat. */
static bool belongs(const char *name, char base[PATH_MAX], enum region *region,
                    int *found)
{
    char marker[PATH_MAX + 16];
    char *path;
    size_t len = strlen(name);
    bool journal = ends_with(name, "-journal");

    *region = ends_with(name, "-wal")   ? REGION_WAL
              : ends_with(name, "-shm") ? REGION_SHM
                                        : REGION_MAIN;
    if ((journal || *region != REGION_MAIN) && managed_is_misnamed(name)) {
        *region = REGION_MAIN;
    } else if (journal) {
        return false;
    }
    snprintf(marker, sizeof marker, "%.*s",
             (int)(*region == REGION_MAIN ? len : len - 4), name);
    path = path_resolve(marker);
    if (path == NULL || path[0] != '/' || strlen(path) >= PATH_MAX) {
        free(path);
        *found = managed_confirm_absence(name);
        return false;
    }
    snprintf(base, PATH_MAX, "%s", path);
    free(path);
    snprintf(marker, sizeof marker, "%s-marmot", base);
    if (is_marker(marker)) { /* This spares a search of every parent. */
        *found = 1;
        return true;
    }
    *found = managed_confirm_absence(base);
    return (*found != 0 &&
            (is_marker(marker) || managed_claim_applies(base))) ||
           (*region == REGION_MAIN && may_be_kept(base));
}

/* Keeps the first descriptor of each file, because other threads may be using
 * it. Returns true if `fd` was taken. */
static bool keeps(struct use *u, struct own_file *place, int fd,
                  const struct stat *file)
{
    if (served_has_file(place, file_id_of(file))) {
        return false;
    }
    served_replace(u, place, fd);
    return true;
}

/* An open() or openat() that was stopped. */
struct open_request {
    char name[PATH_MAX]; /* An absolute path under the caller's root. */
    int flags;
    mode_t mode;
    struct caller caller;
    char base[PATH_MAX]; /* The database that the file belongs to. */
    enum region region;
    /* This is the result of unlocked_is_hosted() for `base`. It is false for a
     * sidecar that is opened as SQLite does, where it decides nothing. */
    bool hosted;
    pid_t tid;
};

static int refuse(const struct open_request *r, int err, const char *why)
{
    pid_t pid = program_of(r->tid);

    if (caller_enter(&r->caller)) {
        guest_report_refusal(r->base, pid, why);
        caller_leave(&r->caller);
    }
    return err;
}

/* After any error but EISDIR, SQLite silently opens the file read-only. */
static int refuse_for_limit(const struct open_request *r)
{
    return refuse(r, -EISDIR,
                  "the program has too many open files or database connections "
                  "for marmot run. "
                  "Limit its connection pool, or raise the hard limit of open "
                  "files (LimitNOFILE) to 65536");
}

/* Returns a descriptor or -errno. `opening` also protects the umask. */
static int open_as_caller(const struct open_request *r)
{
    char path[PATH_MAX + 8];
    int fd;

    /* Not r->name: through /proc/self it could reach one of our descriptors. */
    snprintf(path, sizeof path, "%s%s", r->base,
             r->region == REGION_WAL   ? "-wal"
             : r->region == REGION_SHM ? "-shm"
                                       : "");
    if (!caller_enter(&r->caller)) {
        return -EACCES;
    }
    umask(r->caller.umask);
    fd = open(path, r->flags | O_CLOEXEC | O_NOCTTY, r->mode);
    fd = fd < 0 ? -errno : fd;
    caller_leave(&r->caller);
    return fd;
}

/* Give the program the descriptor `fd`, which is taken. */
static int give_file(const struct seccomp_notif *call, struct use *u,
                     const struct open_request *r, int fd)
{
    struct own_file *place = r->region == REGION_WAL   ? &u->wal
                             : r->region == REGION_SHM ? &u->shm
                                                       : &u->main;
    struct stat st;
    int number =
        fstat(fd, &st) != 0
            ? -1
            : reply_lend(call, fd, r->region, (uint32_t)r->flags & O_CLOEXEC);

    if (number < 0) {
        close(fd);
        return reply_is_awaited(call) ? refuse_for_limit(r) : -ESRCH;
    }
    if (r->region == REGION_MAIN) {
        u->fillable = !r->hosted;
    } else if (r->region == REGION_WAL) {
        syscall_db_connection(u->door, 0);
    } else {
        u->opening = false;
    }
    served_give(u, number, &st);
    if ((r->flags & (O_WRONLY | O_APPEND)) != 0 || !keeps(u, place, fd, &st)) {
        close(fd);
    }
    reply_with(call, SYSCALL_DONE, number);
    return 0;
}

/* Returns 0 if the call has been answered, or -errno. */
static int open_managed(const struct seccomp_notif *call,
                        const struct open_request *r)
{
    pid_t pid = program_of((pid_t)call->pid);
    int fd = reply_is_awaited(call) ? open_as_caller(r) : -ESRCH;
    struct use *u;
    int rc;

    if (fd < 0) {
        return fd == -EMFILE ? refuse_for_limit(r) : fd;
    }
    u = served_open(pid, r->base, r->region == REGION_MAIN ? fd : -1,
                    &r->caller);
    if (u == NULL) {
        close(fd);
        return refuse_for_limit(r);
    }
    /* Another engine may write the WAL with io_uring, which we cannot see. */
    if (r->region == REGION_WAL && u->foreign) {
        close(fd);
        rc = refuse(r, -EACCES, UNLOCKED_REFUSAL);
    } else if (r->region == REGION_WAL && guest_settings_strict_reads() &&
               u->shares_locks && served_count(u) > 0) {
        close(fd);
        rc = refuse(r, -EISDIR, SYSCALL_POOL_REFUSAL);
    } else {
        rc = give_file(call, u, r, fd);
    }
    served_done(u);
    return rc;
}

/* Nothing shows that an empty file is a database until SQLite opens its
 * journal, just before the first write. */
static bool is_journal_of_new_unmanaged(const char *name)
{
    char base[PATH_MAX], *path;
    struct stat st;
    bool is;

    if (!ends_with(name, "-journal")) {
        return false;
    }
    snprintf(base, sizeof base, "%.*s", (int)(strrchr(name, '-') - name), name);
    if (stat(base, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size > 0) {
        return false;
    }
    path = path_resolve(base);
    is = path == NULL || managed_confirm_absence(path) <= 0;
    free(path);
    return is;
}

static bool has_sqlite_header(const char *path)
{
    uint8_t header[DB_HEADER_BYTES] = {0};

    (void)file_read_start(path, O_NONBLOCK, header, sizeof header);
    return db_header_has_magic(header);
}

/* Returns the resolved path without the name's last "-" and the text after it,
 * or NULL. The caller frees it. */
static char *database_of(const char *sidecar)
{
    char base[PATH_MAX];

    snprintf(base, sizeof base, "%.*s", (int)(strrchr(sidecar, '-') - sidecar),
             sidecar);
    return path_resolve(base);
}

/* A connected directory may also have files that are not databases. */
static bool is_connected_database(const struct open_request *r)
{
    char *path;
    bool is;

    if (guest_settings_paths() == NULL) {
        return false;
    }
    if (!is_journal_of_new_unmanaged(r->name)) {
        return guest_local_is_listed(r->base) ||
               (has_sqlite_header(r->name) && guest_local_is_refused(r->base));
    }
    path = database_of(r->name);
    is = path == NULL || guest_local_is_refused(path);
    free(path);
    return is;
}

/* Returns true if the file must not be written, because its node is absent or
 * MARMOT_REQUIRE=1 demands a node. SQLite then opens the file read-only. */
static bool is_refused(const struct open_request *r, int err)
{
    const char *path = r->name;

    if (err < 0) {
        guest_log(SQLITE_IOERR, "%s: " MANAGED_UNKNOWN_FORMAT, path,
                  err_str(err));
    } else if (managed_is_marked(path)) {
        guest_log(SQLITE_PERM,
                  "%s cannot be written: it belongs to a node, but the node's "
                  "socket is missing. Start the node",
                  path);
    } else if (guest_settings_require() &&
               (is_journal_of_new_unmanaged(path) || has_sqlite_header(path))) {
        guest_log(SQLITE_PERM,
                  "%s cannot be written: its database is not managed and "
                  "MARMOT_REQUIRE=1. Start the node first, or correct the path",
                  path);
    } else if (is_connected_database(r)) {
        guest_log(SQLITE_PERM, GUEST_LOCAL_REFUSAL, path);
    } else {
        return false;
    }
    return true;
}

/* A database that is not managed shows itself by its journal or its WAL. */
static void note_unmanaged(const struct open_request *r)
{
    bool is_connected = guest_settings_paths() != NULL;
    char *path;

    if ((guest_settings_trace() == NULL && !is_connected) ||
        (!ends_with(r->name, "-wal") && !ends_with(r->name, "-journal"))) {
        return;
    }
    path = database_of(r->name);
    if (path != NULL && managed_confirm_absence(path) == 0) {
        guest_report_trace(TRACE_UNMANAGED, TRACE_SUPERVISOR, path, "");
        if (is_connected && r->region != REGION_WAL) {
            local_watch_journal(path);
        }
    }
    free(path);
}

/* We cannot act as the program, but can see its files through /proc. */
static int classify_from_outside(const struct open_request *r)
{
    char path[PATH_MAX + 32];

    snprintf(path, sizeof path, "/proc/self/fd/%d%s", r->caller.root, r->name);
    if (r->caller.root < 0) {
        snprintf(path, sizeof path, "%s", r->name);
    }
    if (!unlocked_is_hosted(path) &&
        ((r->flags & O_WRONLY) != 0 || managed_confirm_absence(path) == 0)) {
        return SYSCALL_PASS;
    }
    guest_report_refusal(path, program_of(r->tid),
                         "marmot run cannot open the file with the program's "
                         "user and root directory. "
                         "Start marmot run inside the sandbox, as that user");
    return -EACCES;
}

static void log_read_only(const char *path)
{
    static atomic_flag logged = ATOMIC_FLAG_INIT;

    if (!atomic_flag_test_and_set(&logged)) {
        guest_log(SQLITE_READONLY,
                  "%s is opened read-only, because this node is a replica",
                  path);
    }
}

static bool enter(struct open_request *r)
{
    return caller_enter(&r->caller) ||
           (r->caller.root >= 0 && caller_share_root(&r->caller, r->name) &&
            caller_enter(&r->caller));
}

/* Returns SYSCALL_DONE for a file of a managed database, SYSCALL_PASS for any
 * other file, or -errno. */
static int classify(struct open_request *r)
{
    bool reads = (r->flags & O_WRONLY) == 0;
    int what = SYSCALL_PASS, found = 0;

    if (!enter(r)) {
        return classify_from_outside(r);
    }
    if (reads && guest_uri_is_unparsed(r->name)) {
        char why[UNOPENED_WHY_BYTES];

        guest_uri_report(r->name, program_of(r->tid), why);
        what = -EISDIR;
    } else if (belongs(r->name, r->base, &r->region, &found)) {
        r->hosted =
            (r->region == REGION_MAIN || !reads || (r->flags & O_TRUNC) != 0) &&
            unlocked_is_hosted(r->base);
        what = reads || r->hosted ? SYSCALL_DONE : SYSCALL_PASS;
        /* After EACCES, SQLite opens the file read-only. */
        if (reads && r->region == REGION_MAIN &&
            slot_demands_read_only(r->base)) {
            what = -EACCES;
            log_read_only(r->base);
        }
    } else if (reads && r->region == REGION_MAIN && is_refused(r, found)) {
        what = -EACCES;
    } else if (reads && (r->flags & O_CREAT) != 0 &&
               ends_with(r->name, "-journal") &&
               late_claim_refuses_journal(r->name, r->base)) {
        guest_report_refusal(r->base, program_of(r->tid), LATE_CLAIM_REFUSAL);
        what = -EACCES;
    } else {
        note_unmanaged(r);
        if (r->region == REGION_WAL && found == 0 && r->base[0] != '\0') {
            local_watch_wal(r->base, &r->caller);
        }
    }
    caller_leave(&r->caller);
    return r->hosted && (r->flags & O_TRUNC) != 0
               ? refuse(r, -EACCES, UNLOCKED_REFUSAL)
               : what;
}

static bool has_no_symlink(const char *path)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                           .resolve = RESOLVE_NO_SYMLINKS};
    int fd = (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how);

    close_if_open(fd);
    return fd >= 0 || errno == ENOENT;
}

/* The program's settings refuse only a file that it can read, and that exists
 * or is listed. The list has resolved paths. */
static bool settings_may_refuse(const struct open_request *r)
{
    struct stat st;

    if (!guest_settings_may_refuse() || (r->flags & O_WRONLY) != 0) {
        return false;
    }
    return strstr(r->name, "/.") != NULL || strstr(r->name, "//") != NULL ||
           guest_local_is_listed(r->name) || lstat(r->name, &st) == 0 ||
           errno != ENOENT;
}

/* Returns true only if classify() would let the call pass for every user. Most
 * files are decided here, without the cost of reading the caller's identity. */
static bool is_unrelated(const struct open_request *r)
{
    char name[PATH_MAX + 16];
    struct stat st;

    return !ends_with(r->name, "-wal") && !ends_with(r->name, "-shm") &&
           !ends_with(r->name, "-journal") && !settings_may_refuse(r) &&
           !guest_uri_is_unparsed(r->name) &&
           lstat(directory_socket(r->name, name), &st) != 0 &&
           errno == ENOENT && managed_is_unrelated(r->name) &&
           caller_has_our_root(r->tid) && has_no_symlink(r->name);
}

/* The name or the caller is unknown. No database engine opens its files only
 * for writing, as temporary files or exclusively, so those calls pass. */
static int classify_blindly(const struct seccomp_notif *call, int flags)
{
    if ((flags & (O_WRONLY | O_EXCL | O_DIRECTORY)) != 0) {
        return SYSCALL_PASS;
    }
    return unserved_refuse(call, -EPERM);
}

/* Returns SYSCALL_PASS or -errno, and sets *lock as exclusive_begin() does. */
static int reserve_name(struct open_request *r, int *lock)
{
    int what = SYSCALL_PASS;

    if (!enter(r)) {
        r->flags &= exclusive_names_database(r->name) ? ~O_WRONLY : ~0;
        return classify_from_outside(r);
    }
    workers_may_wait();
    if (!exclusive_begin(AT_FDCWD, r->name, r->flags, r->mode, lock)) {
        what = -errno;
    } else if (*lock >= 0) {
        int found;

        (void)belongs(r->name, r->base, &r->region, &found);
    }
    caller_leave(&r->caller);
    return what;
}

/* Nothing would tell us when the kernel has carried out a call that passes, so
 * a reserved file is created here. Returns as open_managed(). */
static int create_reserved(const struct seccomp_notif *call,
                           const struct open_request *r)
{
    int number, fd = reply_is_awaited(call) ? open_as_caller(r) : -ESRCH;

    if (fd < 0) {
        return fd;
    }
    number = reply_give(call, fd, (uint32_t)r->flags & O_CLOEXEC);
    close(fd);
    if (number >= 0) {
        reply_with(call, SYSCALL_DONE, number);
    }
    return number < 0 ? number : 0;
}

/* No database engine opens its files like this. */
static bool only_adds(int flags)
{
    return (flags & O_RDWR) == 0 && (flags & (O_APPEND | O_EXCL)) != 0;
}

/* The filter stops these calls only for written_files_note(). */
static bool needs_no_decision(int flags)
{
    return (flags & OPEN_UNSUPERVISED) != 0 ||
           (only_adds(flags) && !exclusive_is_requested(flags));
}

void open_call_answer(const struct seccomp_notif *call, int folder,
                      uint64_t name_at, int flags, int mode)
{
    pid_t tid = (pid_t)call->pid;
    struct open_request r = {.flags = flags, .mode = (mode_t)mode, .tid = tid};
    char said[PATH_MAX];
    bool named;
    int what, lock = -1;

    handlers_check_at_path(call);
    written_files_note(tid, folder, name_at);
    if (needs_no_decision(flags) || name_at == 0) {
        reply_with(call, SYSCALL_PASS, 0);
        return;
    }
    named = program_read_text(tid, name_at, said, sizeof said) &&
            program_name(tid, folder, said, r.name, sizeof r.name);
    if (named && is_unrelated(&r)) {
        reply_with(call, SYSCALL_PASS, 0);
        return;
    }
    if (!named || !caller_init(&r.caller, tid)) {
        reply_with(call, classify_blindly(call, flags), 0);
        return;
    }
    what =
        exclusive_is_requested(flags) ? reserve_name(&r, &lock) : SYSCALL_PASS;
    what = what != SYSCALL_PASS || only_adds(flags) ? what : classify(&r);
    if (what == SYSCALL_DONE || (what == SYSCALL_PASS && lock >= 0)) {
        workers_may_wait();
        pthread_mutex_lock(&opening);
        what = what == SYSCALL_DONE ? open_managed(call, &r)
                                    : create_reserved(call, &r);
        pthread_mutex_unlock(&opening);
    }
    exclusive_end(lock);
    if (what != SYSCALL_DONE) {
        reply_with(call, what, 0);
    }
    caller_close(&r.caller);
}
