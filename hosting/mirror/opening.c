/* Opens the directory, its index and the files database. A deletion or a mount
 * can replace each of them at any time. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/file_io.h"
#include "base/inode.h"
#include "base/local_files.h"
#include "base/path.h"
#include "hosting/mirror/path.h"
#include "hosting/mirror/state.h"
#include "vfs/shared/uploads.h"

static bool is_open(const struct sql *s, const struct stat *opened)
{
    return s->db != NULL && inode_is_at(opened, s->path);
}

/* The next scan compares all files. */
static void forget_files(struct mirror *m)
{
    upload_cancel(m);
    watcher_close(&m->watcher);
    mirror_doubt_directory(m);
    m->current_ms = m->now_ms;
}

/* ---- mounts -------------------------------------------------------------- */

/* After a restart of the mirror process, only the index has the run's mounts.
 */
static void compare_with_start(struct mirror *m)
{
    if (!mirror_is_live(m)) {
        m->run_mounts = m->mounts.hash;
        m->remounted = false;
    } else if (m->run_mounts == 0) {
        m->run_mounts = m->index.position.mounts != 0 ? m->index.position.mounts
                                                      : m->mounts.hash;
    }
    m->remounted |= m->run_mounts != m->mounts.hash;
}

bool opening_check_mounts(struct mirror *m)
{
    int64_t before = m->mounts.hash;
    int rv = mounts_update(&m->mounts, m->tree.resolved, &m->options->rules);

    if (rv != 0) {
        return failure_set(&m->failure,
                           "cannot read /proc/self/mountinfo: %s. Mount /proc",
                           strerror(-rv));
    }
    m->watcher.needs_scan |= m->mounts.hash != before;
    compare_with_start(m);
    if (m->remounted) {
        return failure_set(
            &m->failure,
            "%s is not mirrored, because a file system of it was "
            "mounted or unmounted while the program ran. Correct "
            "the mounts, and move or restart the application",
            m->root->path);
    }
    return m->mounts.count == m->mounts.count_max ||
           failure_set(&m->failure,
                       "a file system of %s was unmounted. Mount it again. If "
                       "it is no longer needed, restart marmot run or the "
                       "application's companion on this host",
                       m->root->path);
}

/* ---- the directory ------------------------------------------------------- */

static void set_registration(struct mirror *m, int fd)
{
    close_if_open(m->registration);
    m->registration = fd;
}

void opening_mark(struct mirror *m)
{
    if (!m->marked && m->tree.fd >= 0 && !m->failure.set) {
        local_files_mark_mirrored(m->tree.fd);
        set_registration(m, uploads_register(m->tree.resolved));
        m->marked = true;
    }
}

/* A live directory that is missing has been deleted by the program. */
static bool open_tree(struct mirror *m)
{
    bool was_open = m->tree.fd >= 0, live = mirror_is_live(m);

    if (tree_is_at_path(&m->tree)) {
        return true;
    }
    if (was_open) {
        tree_close(&m->tree);
        forget_files(m);
    }
    if (m->run_mounts != 0 && !opening_check_mounts(m)) {
        return false;
    }
    if (!tree_open(&m->tree, m->root->path,
                   live ? TREE_STAY_CLOSED : TREE_CREATE, &m->failure) ||
        !tree_lock(&m->tree)) {
        tree_close(&m->tree);
        return false;
    }
    m->tree.index = &m->index;
    m->watcher.needs_scan |= m->tree.fd >= 0;
    m->marked = false;
    if (live) {
        opening_mark(m);
    }
    return true;
}

static void close_index(struct mirror *m)
{
    sql_close(&m->index.sql);
    state_close(&m->state);
}

static bool open_index(struct mirror *m)
{
    bool converts = !mirror_is_live(m);

    if (is_open(&m->index.sql, &m->index_file)) {
        return true;
    }
    close_index(m);
    forget_files(m);
    if (!state_open(&m->state, m->options, m->root, &m->failure)) {
        close_index(m);
        return false;
    }
    snprintf(m->index_path, sizeof m->index_path, "%s/" INDEX_FILE,
             m->state.path);
    if ((converts && !conversion_begin(m)) ||
        !index_open(&m->index, m->state.fd, m->index_path, &m->failure) ||
        (converts && !conversion_finish(m))) {
        close_index(m);
        return false;
    }
    (void)stat(m->index_path, &m->index_file);
    return true;
}

/* A mount may have been missing since before this process started. Fewer mounts
 * alone do not show that, because a unit's sandbox adds some of its own. */
static bool check_earlier_mounts(struct mirror *m)
{
    struct index_position *p = &m->index.position;

    if (m->mounts.count < p->mount_count &&
        p->mounted_path == location_hash(m) && !mirror_is_live(m) &&
        !local_files_has_mark(m->root->path)) {
        return failure_set(&m->failure,
                           "the file system that %s was on is not mounted. "
                           "Mount it. To keep the files on this one instead, "
                           "run: mkdir %s/" MIRROR_STATE,
                           m->root->path, m->root->path);
    }
    p->mounted_path = location_hash(m);
    p->mount_count = m->mounts.count;
    return true;
}

bool opening_directory(struct mirror *m)
{
    m->tree.ordinary[0] = '\0';
    return open_tree(m) && open_index(m) && opening_check_mounts(m) &&
           check_earlier_mounts(m);
}

/* ---- the files database -------------------------------------------------- */

/* The index is named through a descriptor of its directory. */
static int open_for_sqlite(const char *path, int flags, int mode)
{
    return path_is_within(path, "/proc/self/fd")
               ? open(path, flags, (mode_t)mode)
               : path_open_file(path, flags, (mode_t)mode);
}

/* Another user could place a link after a check of the path. SQLite therefore
 * gets the resolved path, must not resolve a link itself, and opens the
 * database and its sidecars by the rule of path.h. */
static bool open_resolved(struct mirror *m, const char *resolved)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    vfs->xSetSystemCall(vfs, "open", (sqlite3_syscall_ptr)open_for_sqlite);
    return sql_open_as(
        &m->db.sql, resolved, m->options->files_db,
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOFOLLOW,
        m->options->vfs, &m->failure);
}

bool opening_database(struct mirror *m)
{
    const struct mirror_options *o = m->options;
    struct sql *s = &m->db.sql;
    char resolved[PATH_MAX];
    int rv;

    if (is_open(s, &m->db_file)) {
        return true;
    }
    sql_close(s);
    rv = path_open(o->files_db, false, resolved);
    if (rv == -EPERM) {
        return path_fail(&m->failure, o->files_db, rv);
    }
    close_if_open(rv);
    if (!open_resolved(m, resolved)) {
        m->failure.set = false;
        return failure_set(
            &m->failure,
            "cannot open %s for the mirrored files. It must be "
            "writable, and in -db-dir or a -db-path of the node. "
            "-files-db chooses another path",
            o->files_db);
    }
    (void)stat(o->files_db, &m->db_file);
    /* Otherwise a deletion would replicate as many pages as the file had. */
    sql_script(s, "PRAGMA secure_delete = OFF; PRAGMA temp_store = MEMORY");
    return !m->failure.set;
}

void opening_close(struct mirror *m)
{
    forget_files(m);
    close_index(m);
    tree_close(&m->tree);
    set_registration(m, -1);
    mounts_close(&m->mounts);
    sql_close(&m->db.sql);
}
