#include "vfs/client/guest_opened.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "vfs/capture/guest_order.h"
#include "vfs/client/guest_file.h"
#include "vfs/client/guest_foreign.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_unopened.h"
#include "vfs/client/guest_uri.h"
#include "vfs/client/guest_vfs.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

#define BUSY_TIMEOUT_MS 5000
#define DB_NAME_VERSION_MIN 3039000

static int refuse(char **message, const char *why)
{
    guest_log(SQLITE_CANTOPEN, "%s", why);
    *message = sqlite3_mprintf("marmot: %s", why);
    return SQLITE_CANTOPEN;
}

static bool is_managed(const char *name)
{
    char *path = name == NULL || *name == '\0' ? NULL : path_resolve(name);
    char *marker = path == NULL ? NULL : guest_path_marker(path);
    bool managed = marker != NULL && guest_path_managed(marker);

    free(marker);
    free(path);
    return managed;
}

/* SQLite's own variants of its VFS ("unix-dotfile") lock in other ways than the
 * node, or not at all. */
bool guest_opened_blind(const char *name, const char *vfs, char *why)
{
    const char *base = guest_vfs_base()->zName;
    size_t len = strlen(base);
    char with[64];

    if (sqlite3_uri_boolean(name, "immutable", 0)) {
        snprintf(with, sizeof with, "immutable=1");
    } else if (sqlite3_uri_boolean(name, "nolock", 0)) {
        snprintf(with, sizeof with, "nolock=1");
    } else if (strncmp(vfs, base, len) == 0 && vfs[len] == '-') {
        snprintf(with, sizeof with, "vfs=%s", vfs);
    } else {
        return false;
    }
    snprintf(why, UNOPENED_WHY_BYTES,
             "%s is managed by a node and cannot be opened with %s, which "
             "ignores its locks. Remove that option; use mode=ro to read",
             name, with);
    return true;
}

/* Does that VFS hand on to ours? The locks, which decide who writes, would not
 * be seen together with the WAL (guest_vfs.c). */
static bool is_in_front(sqlite3 *db)
{
    char *names = NULL;
    bool found;

    sqlite3_file_control(db, "main", SQLITE_FCNTL_VFSNAME, &names);
    found = names != NULL && strstr(names, "marmot/") != NULL;
    sqlite3_free(names);
    return found;
}

/* A managed database was opened past us: it can be read at the best. */
static int past_us(sqlite3 *db, sqlite3_file *file, const char *name,
                   char **message)
{
    static atomic_flag said = ATOMIC_FLAG_INIT;
    char why[UNOPENED_WHY_BYTES];
    sqlite3_vfs *vfs = NULL;

    if (sqlite3_file_control(db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs) !=
            SQLITE_OK ||
        vfs == NULL) {
        return SQLITE_OK;
    }
    if (guest_opened_blind(name, vfs->zName, why)) {
        guest_report_refusal(name, 0, why);
        return refuse(message, why);
    }
    /* Every other way to the file is guarded already (guest_foreign.h). */
    if (guest_vfs_is_builtin()) {
        return sqlite3_busy_timeout(db, BUSY_TIMEOUT_MS);
    }
    if (is_in_front(db)) {
        snprintf(why, sizeof why,
                 "%s is managed by a node and cannot be opened with vfs=%s in "
                 "front of marmot. Open it without that VFS, or run a program "
                 "that only reads it without Marmot",
                 name, vfs->zName);
        guest_report_refusal(name, 0, why);
        return refuse(message, why);
    }
    if (!atomic_flag_test_and_set(&said)) {
        guest_log(SQLITE_NOTICE,
                  "%s is managed by a node and was opened with vfs=%s: it can "
                  "be read, but writes find it locked; use vfs=marmot",
                  name, vfs->zName);
    }
    return guest_foreign_guard(file, name);
}

static int refuse_version(const char *name, char **message)
{
    char why[UNOPENED_WHY_BYTES];

    snprintf(why, sizeof why,
             "SQLite %s writes its log in an order that this release of Marmot "
             "does not know: open %s for reading only (mode=ro), or install a "
             "newer Marmot, or SQLite 3.55",
             sqlite3_libversion(), name);
    return refuse(message, why);
}

int guest_opened(sqlite3 *db, char **message, const sqlite3_api_routines *api)
{
    sqlite3_file *file = NULL;
    struct guest_db *ours;
    const char *name;

    (void)api;
    if (sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file) !=
        SQLITE_OK) {
        return SQLITE_OK;
    }
    if (guest_unopened_why(file) != NULL) {
        return refuse(message, guest_unopened_why(file));
    }
    ours = guest_file_db(file);
    if (ours == NULL) {
        name = sqlite3_db_filename(db, "main");
        return is_managed(name) ? past_us(db, file, name, message) : SQLITE_OK;
    }
    ours->client.connections++;
    if (ours->managed && !guest_order_known() &&
        sqlite3_db_readonly(db, "main") == 0) {
        return refuse_version(ours->path, message);
    }
    if (ours->managed) {
        sqlite3_busy_timeout(db, BUSY_TIMEOUT_MS);
        guest_hooks_opened(ours);
    }
    return SQLITE_OK;
}

/* Returns true if commits to the schema would bypass the cluster, and makes
 * them fail. A transaction may be under way, so the WAL gets a guard too. */
static bool guard_earlier(sqlite3 *db, const char *schema, char *why)
{
    const char *name = sqlite3_db_filename(db, schema);
    sqlite3_file *file = NULL, *journal = NULL;

    if (name == NULL || *name == '\0' || sqlite3_db_readonly(db, schema) != 0) {
        return false;
    }
    sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &file);
    sqlite3_file_control(db, schema, SQLITE_FCNTL_JOURNAL_POINTER, &journal);
    if (guest_uri_is_unparsed(name)) {
        guest_uri_report(name, 0, why);
    } else if (guest_file_db(file) == NULL &&
               managed_confirm_absence(name) != 0) {
        snprintf(why, UNOPENED_WHY_BYTES,
                 "%s was opened before the extension was loaded, so this "
                 "connection cannot be replicated. Load the extension on a "
                 "connection to :memory:, then open the database with "
                 "vfs=marmot",
                 name);
        guest_report_refusal(name, 0, why);
    } else {
        return false;
    }
    (void)guest_foreign_guard(file, name);
    (void)guest_foreign_guard(journal, name);
    return true;
}

int guest_opened_earlier(sqlite3 *db, char **message)
{
    char why[UNOPENED_WHY_BYTES];
    bool refused = guard_earlier(db, "main", why);

    for (int i = 2; sqlite3_libversion_number() >= DB_NAME_VERSION_MIN &&
                    sqlite3_db_name(db, i) != NULL;
         i++) {
        refused |= guard_earlier(db, sqlite3_db_name(db, i), why);
    }
    if (refused) {
        *message = sqlite3_mprintf("marmot: %s", why);
    }
    return refused ? SQLITE_ERROR : SQLITE_OK;
}
