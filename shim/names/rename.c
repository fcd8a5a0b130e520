/* Carries out a program's rename() if it involves a replicated database. Other
 * renames return NAMES_PASS, and go to the kernel unchanged.
 *
 * - Within the managed paths, the node renames the database in the cluster.
 * - Out of them, the node drops the database and saves a copy, which is then
 *   renamed to the target.
 * - Into -db-dir, the file is first imported under a temporary name, so that a
 *   majority has it before it replaces anything. The node then renames it. On
 *   failure the file is moved back, or the call returns EIO.
 * - Onto a -db-path, the old database is dropped, and the file is then moved
 *   there and imported as a new one.
 *
 * A *sidecar* is a file beside a database, such as its -wal. The node moves the
 * sidecars with their database. A *late log* is a -wal or -journal that arrives
 * after its database was imported. The two are then imported again together. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/limits.h"
#include "base/linux_calls.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "shim/names/internal.h"
#include "shim/syscall/delivered.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_checkpoint.h"
#include "vfs/client/guest_folder.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/uploads.h"

/* These files become one database. */
struct import {
    const char *file;
    const char *log;    /* This is its -wal or -journal, or NULL. */
    const char *suffix; /* It tells which of the two `log` is. */
};

static enum file_operation operation_of(unsigned flags)
{
    return flags == 0 ? FILE_RENAME : FILE_RENAME_NOREPLACE;
}

static int refuse(int error, const char *from, const char *to, const char *why)
{
    guest_log(SQLITE_IOERR, "cannot rename %s to %s: %s", from, to, why);
    return -error;
}

int refuse_without_node(const char *from, const char *to)
{
    return refuse(EBUSY, from, to,
                  "the node does not answer. Start the node, and try again");
}

static bool has_content(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 && st.st_size > 0;
}

/* Asks the node of -db-dir to host the path now, instead of at its next scan.
 */
static bool attach(const char *path)
{
    char why[256];

    return guest_folder_tell(path, why, sizeof why) == 0 &&
           local_has_node(path);
}

/* ---- out ----------------------------------------------------------------- */

/* The saved copy of the dropped database becomes the target. */
static int take_saved(const char *path, const char *name, const char *to,
                      unsigned flags)
{
    char from_wal[PATH_MAX], to_wal[PATH_MAX];
    char *saved = name[0] != '\0' ? local_sibling(path, name) : NULL;
    int rv = saved != NULL ? local_rename(saved, to, flags) : -ENOENT;

    if (rv != 0) {
        guest_log(
            SQLITE_IOERR,
            "%s was dropped, but its saved copy %s cannot be renamed to %s: %s",
            path, name, to, err_str(rv));
    } else if (has_content(
                   sidecar_path(from_wal, PATH_MAX, saved, SIDECAR_WAL))) {
        rv = local_rename(from_wal,
                          sidecar_path(to_wal, PATH_MAX, to, SIDECAR_WAL), 0);
    } else {
        (void)local_unlink(from_wal, 0);
    }
    free(saved);
    return rv == 0 ? 0 : -EIO;
}

static bool is_complete(const char *path)
{
    char wal[PATH_MAX];

    return !has_content(sidecar_path(wal, sizeof wal, path, SIDECAR_WAL)) ||
           guest_checkpoint_path(path);
}

static int move_locally(const char *from, const char *to, unsigned flags)
{
    int rv = is_complete(from)
                 ? local_rename(from, to, flags)
                 : refuse(EBUSY, from, to,
                          "its -wal cannot be checkpointed. End open "
                          "transactions, and check that the node runs");

    if (rv == 0) {
        managed_unmark(to);
    }
    return rv;
}

static int move_out(const char *from, const char *to, unsigned flags)
{
    char saved[NAME_MAX + 1] = "";
    int rv;

    if (local_has_node(to)) { /* With this code, mv(1) copies the file. */
        return refuse(EXDEV, from, to,
                      "both are replicated, but not through the same -db-dir. "
                      "Use marmot restore");
    }
    rv = unlink_database(from, FILE_MOVE_OUT, saved);
    if (rv == FILE_DONE) {
        return take_saved(from, saved, to, flags);
    }
    return rv < 0 ? rv : move_locally(from, to, flags);
}

/* ---- in ------------------------------------------------------------------ */

/* Returns a new path beside `path`, which the caller frees, or NULL. */
static char *random_sibling(const char *path, const char *prefix)
{
    char name[NAME_MAX + 1];
    struct uuid id;

    if (uuid_random(&id) != 0) {
        return NULL;
    }
    uuid_text(&id, stpcpy(name, prefix));
    return local_sibling(path, name);
}

/* The log moves first, because the node imports the file when it appears. */
static int place(const struct import *in, const char *to)
{
    char log[PATH_MAX];
    int rv;

    if (in->log == NULL) {
        return local_rename(in->file, to, 0);
    }
    rv =
        local_rename(in->log, sidecar_path(log, sizeof log, to, in->suffix), 0);
    if (rv != 0) {
        return rv;
    }
    rv = local_rename(in->file, to, 0);
    if (rv != 0) {
        (void)local_rename(log, in->log, 0);
    }
    return rv;
}

/* Makes the node detach the temporary path, which has no file. */
static void release(const char *temporary)
{
    (void)ask_node(temporary, FILE_DROP, NULL, NULL);
}

/* A node that fails to open a file leaves these. */
static void remove_sidecars(const char *temporary)
{
    char name[PATH_MAX];

    if (!has_content(sidecar_path(name, sizeof name, temporary, SIDECAR_WAL))) {
        (void)local_unlink(name, 0);
        (void)local_unlink(
            sidecar_path(name, sizeof name, temporary, SIDECAR_SHM), 0);
    }
}

/* Returns `error` if the file is back at `from`, and otherwise -EIO. */
static int undo_import(const char *temporary, const char *from, int error)
{
    char saved[NAME_MAX + 1] = "";
    int rv =
        error == -EIO ? error : ask_node(temporary, FILE_DROP, NULL, saved);

    if (rv == FILE_DONE) {
        rv = take_saved(temporary, saved, from, 0);
    } else if (rv == FILE_LOCAL) {
        rv = local_rename(temporary, from, 0);
        if (rv == 0) {
            release(temporary);
            remove_sidecars(temporary);
        }
    }
    if (rv != 0) {
        guest_log(SQLITE_IOERR,
                  "the rename of %s was interrupted. Unless the cluster "
                  "completes it, the file is at %s",
                  from, temporary);
    }
    return rv == 0 ? error : -EIO;
}

/* A node that stops or dies during a request gives an empty answer, so only the
 * socket shows that it has agreed. It is not asked about an excluded name. */
static bool lacks_node(const char *temporary, const char *to)
{
    return !local_has_node(temporary) && guest_folder_is_visible(to) &&
           incoming_is_claimed(to) &&
           (guest_folder_is_visible(temporary) || !guest_folder_has_node(to));
}

static int import_through(const char *temporary, const struct import *in,
                          const char *to, unsigned flags)
{
    const char *from = in->file;
    char why[512];
    int rv = guest_folder_tell(temporary, why, sizeof why);

    if (rv == ERR_READONLY) {
        return refuse(EACCES, from, to, why);
    }
    if ((rv == ERR_NOT_FOUND && guest_folder_is_visible(to)) ||
        lacks_node(temporary, to)) {
        return FILE_NO_NODE;
    }
    rv = rv == 0 && local_has_node(temporary)
             ? ask_node(temporary, FILE_CHECK_RENAME, to, NULL)
             : FILE_OUTSIDE;
    if (rv != FILE_DONE) {
        return rv;
    }
    rv = place(in, temporary);
    if (rv != 0) {
        release(temporary);
        return rv;
    }
    guest_private_prepare(temporary, temporary);
    rv = ask_node(temporary, operation_of(flags), to, NULL);
    if (rv > 0) {
        rv = refuse(EACCES, from, to,
                    "the node cannot import the file. Give its user read and "
                    "write access, and see its log");
    }
    return rv == 0 ? 0 : undo_import(temporary, from, rv);
}

/* The file becomes a database under a temporary name first, so that a majority
 * has it before it replaces anything. Returns as ask_node(). */
static int import_into_directory(const struct import *in, const char *to,
                                 unsigned flags)
{
    char *temporary = random_sibling(to, FILE_INCOMING_PREFIX);
    int rv =
        temporary == NULL ? -ENOMEM : import_through(temporary, in, to, flags);

    free(temporary);
    return rv;
}

/* Drops the database at `to`, if the node can use `file` instead. The node may
 * not see the file's directory, so the file waits beside the database. */
static int drop_for(const char *file, const char *to)
{
    char *staged = random_sibling(to, STAGED_PREFIX);
    int rv = staged != NULL ? local_rename(file, staged, 0) : -ENOMEM;

    if (rv == 0) {
        guest_private_prepare(staged, to);
        rv = ask_node(to, FILE_DROP, staged, NULL);
        if (local_rename(staged, file, 0) != 0) {
            rv = refuse(EIO, staged, file, "move the file back manually");
        }
    }
    free(staged);
    return rv;
}

/* Each host chooses the path of a -db-path, so the catalog cannot rename a file
 * onto it. The database is dropped, and its successor imports the file. */
static int import_at_fixed_path(const struct import *in, const char *to)
{
    int rv = drop_for(in->file, to);

    if (rv < 0 || rv == FILE_NO_NODE) {
        return rv;
    }
    rv = place(in, to);
    guest_private_prepare(to, to);
    if (rv == 0) {
        (void)attach(to);
        rv = ask_node(to, FILE_IMPORT, NULL, NULL);
    }
    return rv == FILE_DONE
               ? 0
               : refuse(EIO, in->file, to,
                        "the old database was dropped and saved, but the new "
                        "one is not replicated yet. See marmot status");
}

static int move_in(const struct import *in, const char *to, unsigned flags)
{
    int rv = saved_file_matches(path_name(to)) && !local_has_node(to)
                 ? FILE_OUTSIDE
                 : import_into_directory(in, to, flags);

    if (rv == FILE_OUTSIDE && local_has_node(to)) {
        rv = import_at_fixed_path(in, to);
    }
    if (rv == FILE_NO_NODE) {
        return refuse_without_node(in->file, to);
    }
    return rv > 0 ? NAMES_PASS : rv; /* The node imports a new name itself. */
}

/* ---- a log that arrives after its database ------------------------------- */

static void discard(char *staged)
{
    if (staged != NULL) {
        (void)local_unlink(staged, 0);
    }
    free(staged);
}

/* Replaces `database` with a copy of itself that has the log `from`. */
static int import_again(const char *database, const char *from, const char *to)
{
    char *file = random_sibling(to, STAGED_PREFIX),
         *log = random_sibling(to, STAGED_PREFIX);
    struct import in = {file, log, to + strlen(database)};
    int rv =
        file != NULL && log != NULL ? local_check_rename(from, to, 0) : -ENOMEM;

    rv = rv != 0 ? rv : local_copy(database, file, database);
    rv = rv != 0 ? rv : local_copy(from, log, database);
    if (rv == 0) {
        rv = delivered_is_unchanged(database, DELIVERY_RENAME)
                 ? move_in(&in, database, 0)
                 : -EBUSY;
    }
    discard(file);
    discard(log);
    return rv == 0 ? local_unlink(from, 0)
                   : refuse(rv < 0 ? -rv : EBUSY, from, to,
                            "the database was imported without this file. Run "
                            "marmot restore with the original database");
}

static int rename_late_log(const char *from, const char *to)
{
    char *database = incoming_completed_database(from, to);
    int rv = database != NULL ? import_again(database, from, to) : NAMES_PASS;

    free(database);
    return rv;
}

/* Only the scan of -db-dir waits until the sidecars have been written. */
static bool withdraw(const char *database)
{
    char saved[NAME_MAX + 1] = "";

    return managed_claim_find(database) > 0 &&
           ask_node(database, FILE_DROP, NULL, saved) == FILE_DONE &&
           take_saved(database, saved, database, RENAME_NOREPLACE) == 0;
}

__attribute__((constructor)) static void offer_withdrawal(void)
{
    delivered_set_withdraw(withdraw);
}

/* ---- which of them ------------------------------------------------------- */

static int move_database(const char *from, const char *to, unsigned flags)
{
    int rv = ask_node(from, operation_of(flags), to, NULL);

    switch (rv) {
    case FILE_DONE:
        directory_note_departure(from);
        return 0;
    case FILE_OUTSIDE:
        return move_out(from, to, flags);
    case FILE_NO_NODE:
        return ask_without_node(from);
    case FILE_LOCAL:
        return local_is_database(to) && has_content(to)
                   ? refuse(EBUSY, from, to,
                            "the file is empty, or the node cannot replicate "
                            "it. See marmot status")
                   : NAMES_PASS;
    default:
        return rv < 0 ? rv : -EIO;
    }
}

static int rename_file(const char *from, const char *to, unsigned flags)
{
    bool database = local_is_database(from);
    int rv;

    if (!database && !local_has_node(to) &&
        (managed_claim_find(to) == 0 || uploads_include(to))) {
        return NAMES_PASS;
    }
    rv = local_check_rename(from, to, flags);
    if (!database && !unlocked_is_sqlite(from)) {
        if (!local_is_database(to) || !has_content(to)) {
            return NAMES_PASS;
        }
        return rv != 0 ? rv
                       : refuse(EINVAL, from, to,
                                "only an SQLite database can replace a "
                                "replicated one. Drop that database first");
    }
    if (rv != 0) {
        return rv;
    }
    rv = database || attach(from)
             ? move_database(from, to, flags)
             : move_in(&(struct import){.file = from}, to, flags);
    if (rv == 0) {
        delivered_record(to, DELIVERY_RENAME);
    }
    return rv;
}

/* The node moves a database's sidecars with it. */
static int rename_sidecar(const char *from, const char *to)
{
    if (local_sidecar_state(from) != SIDECAR_IS_OTHER) {
        return local_check_unlink(from);
    }
    if (local_sidecar_state(to) != SIDECAR_IS_IN_USE) {
        return NAMES_PASS;
    }
    return has_content(from) && strcmp(strrchr(to, '-'), SIDECAR_WAL) == 0
               ? refuse(EBUSY, from, to,
                        "the target belongs to a replicated database. "
                        "Checkpoint a database before you move it there")
               : local_unlink(from, 0);
}

int rename_path(const char *from, const char *to, unsigned flags)
{
    int rv;

    if (strcmp(from, to) == 0) {
        return NAMES_PASS;
    }
    if (local_is_claimed_subdirectory(from)) {
        return directory_rename(from, to, flags);
    }
    rv = flags == 0 ? rename_late_log(from, to) : NAMES_PASS;
    if (rv != NAMES_PASS) {
        return rv;
    }
    rv = anchored_check_rename(from);
    if (rv == 0 && (flags & RENAME_NOREPLACE) == 0) {
        rv = anchored_check_replace(from, to);
    }
    if (rv == 0 && (flags & RENAME_EXCHANGE) != 0) {
        rv = anchored_check_rename(to);
        /* NOLINTNEXTLINE(readability-suspicious-call-argument): an exchange */
        rv = rv != 0 ? rv : anchored_check_replace(to, from);
    }
    rv = rv != 0 ? rv : incoming_check(from, to, flags);
    if (rv != 0) {
        return rv;
    }
    rv = directory_move_in(from, to, flags);
    rv = rv != NAMES_PASS ? rv : rename_sidecar(from, to);
    return rv != NAMES_PASS ? rv : rename_file(from, to, flags);
}

static bool matters_without_socket(const char *from, const struct stat *source,
                                   const char *to, unsigned flags)
{
    return S_ISDIR(source->st_mode) || S_ISLNK(source->st_mode) ||
           unlocked_has_pages(source) || (flags & RENAME_EXCHANGE) != 0 ||
           anchored_has_claim_name(from) ||
           leftovers_sidecar_length(from) > 0 ||
           incoming_sidecar_length(to) > 0;
}

bool names_rename_is_unrelated(const char *from, const char *to, unsigned flags)
{
    struct stat st;

    return lstat(from, &st) == 0 &&
           !matters_without_socket(from, &st, to, flags) &&
           local_lacks_socket(from) && local_lacks_socket(to);
}

int names_rename(int from_directory, const char *from, int to_directory,
                 const char *to, unsigned flags)
{
    bool database = local_may_have_socket(from_directory, from) ||
                    local_may_have_socket(to_directory, to);
    struct stat st = {.st_mode = 0};
    char *source, *target;
    int rv;

    (void)fstatat(from_directory, from, &st, AT_SYMLINK_NOFOLLOW);
    /* The kernel refuses a trailing slash unless the source is a directory. */
    if (from[0] == '\0' || to[0] == '\0' ||
        (!S_ISDIR(st.st_mode) &&
         (to[strlen(to) - 1] == '/' || from[strlen(from) - 1] == '/'))) {
        return NAMES_PASS;
    }
    if (!database && !matters_without_socket(from, &st, to, flags)) {
        return NAMES_PASS;
    }
    source = local_resolve(from_directory, from);
    target = source != NULL ? local_resolve(to_directory, to) : NULL;
    rv = target != NULL ? rename_path(source, target, flags)
         : database     ? -errno
                        : NAMES_PASS;
    free(source);
    free(target);
    return rv;
}
