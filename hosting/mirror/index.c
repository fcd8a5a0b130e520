/* The index has four tables:
 *
 * - `files` has a row for each known path. A row's *signature* is a hash of the
 *   file's status, by which a scan notices a change without reading the file.
 *   Its *digest* identifies the mirror's entry. Its state says whether the
 *   mirror has the file, or in which queue the change waits.
 * - `position` has one row, which says how far this host has followed the
 *   mirror, and whether it ran the program last.
 * - `departures` has the paths that a stored file has left, for example by a
 *   rename (moves.c).
 * - `linked` has the paths whose files had several names when they were last
 *   examined.
 *
 * Mirrored files are not synced. After a reboot, the signatures of the newest
 * ones are therefore invalidated, so that their content is compared again. A
 * corrupt index is deleted. */
#include "hosting/mirror/index.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file_io.h"

/* The kernel writes a file back well within this time. */
#define WRITEBACK_S 120

#define SELECT_ROW "SELECT * FROM files WHERE "
#define SELECT_DEPARTURE "SELECT * FROM departures WHERE identity <> 0 AND "

/* Only one process uses the index, so it needs no shared memory. */
static const char schema[] =
    "PRAGMA locking_mode = EXCLUSIVE; PRAGMA journal_mode = WAL;"
    "PRAGMA synchronous = NORMAL; PRAGMA temp_store = MEMORY;"
    "PRAGMA journal_size_limit = 4194304; BEGIN;"
    "CREATE TABLE IF NOT EXISTS files(path TEXT PRIMARY KEY, state, signature, "
    "ctime, digest, since_ms, error) WITHOUT ROWID;"
    "CREATE INDEX IF NOT EXISTS queues "
    "ON files(state, error, since_ms, path DESC) WHERE state <> 0;"
    "CREATE TABLE IF NOT EXISTS position(version, stamp, copied, compared, "
    "patterns, is_source, diverged, id, boot);"
    "INSERT OR IGNORE INTO position(rowid, id) VALUES(1, random())";

/* That schema is the one of version 1.0.0, whose indexes also get this. */
static const char additions[] =
    "PRAGMA user_version = 1; ALTER TABLE files ADD inode;"
    "CREATE INDEX links ON files(inode) WHERE inode <> 0;"
    "CREATE INDEX flaws ON files(error) WHERE state = 0 AND error <> 0;"
    "ALTER TABLE position ADD exited; ALTER TABLE position ADD mounts;"
    "ALTER TABLE position ADD location; ALTER TABLE position ADD is_from_1_0;"
    "ALTER TABLE position ADD mounted_path;"
    "ALTER TABLE position ADD mount_count;"
    "UPDATE position SET is_from_1_0 = version <> 0";

/* An index that lacks these gets them when it is opened. */
static const char optional[] =
    "CREATE TABLE IF NOT EXISTS linked(path TEXT PRIMARY KEY) WITHOUT ROWID;"
    "CREATE INDEX IF NOT EXISTS held ON files(path) WHERE state = 6;"
    "CREATE TABLE IF NOT EXISTS departures(number INTEGER PRIMARY KEY, "
    "path TEXT UNIQUE, identity, since_ms, is_in_cycle);"
    "CREATE INDEX IF NOT EXISTS holders ON departures(path) "
    "WHERE identity <> 0;"
    "CREATE INDEX IF NOT EXISTS newest ON departures(number) "
    "WHERE identity <> 0;"
    "CREATE INDEX IF NOT EXISTS cycles ON departures(is_in_cycle) "
    "WHERE identity <> 0";

static int keep_path(sqlite3_vfs *vfs, const char *path, int size, char *out)
{
    (void)vfs;
    snprintf(out, (size_t)size, "%s", path);
    return SQLITE_OK;
}

/* SQLite would resolve /proc/self/fd, and then open a path in which another
 * user may have replaced a directory. */
static const char *unresolving_vfs(void)
{
    static sqlite3_vfs vfs;

    if (vfs.zName == NULL) {
        vfs = *sqlite3_vfs_find("unix");
        vfs.zName = "marmot-index";
        vfs.xFullPathname = keep_path;
        sqlite3_vfs_register(&vfs, 0);
    }
    return vfs.zName;
}

/* Neither programs nor the mirror sync their files. After a reboot, the newest
 * files must therefore be compared with the mirror again. Their signatures lose
 * the lowest bit, which every file's has. */
static void notice_reboot(struct sql *s)
{
    char boot[64];

    (void)file_read_text("/proc/sys/kernel/random/boot_id", boot, sizeof boot);
    if (sql_run(s, "SELECT 1 FROM position WHERE boot = ?1 AND ?1 <> ''", "t",
                boot) == NULL) {
        sql_run(
            s,
            "UPDATE files SET signature = signature & ~1 WHERE state = 0 AND "
            "ctime >= (SELECT max(ctime) FROM files) - ?",
            "i", (int64_t)WRITEBACK_S);
        sql_run(s, "UPDATE position SET boot = ?", "t", boot);
    }
}

bool index_open(struct file_index *x, int directory, const char *path,
                struct failure *failure)
{
    char name[64];
    sqlite3_stmt *row;

    snprintf(name, sizeof name, "/proc/self/fd/%d/" INDEX_FILE, directory);
    x->directory = directory;
    if (!sql_open_as(&x->sql, name, path,
                     SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                     unresolving_vfs(), failure)) {
        return false;
    }
    sql_script(&x->sql, schema);
    if (sql_integer(sql_run(&x->sql, "PRAGMA user_version", ""), 0) == 0) {
        sql_script(&x->sql, additions);
    }
    sql_script(&x->sql, optional);
    notice_reboot(&x->sql);
    row = sql_run(&x->sql, "SELECT * FROM position", "");
    x->position = (struct index_position){.version = sql_integer(row, 0),
                                          .stamp = sql_integer(row, 1),
                                          .copied = sql_integer(row, 2),
                                          .compared = sql_integer(row, 3),
                                          .patterns = sql_integer(row, 4),
                                          .is_source = sql_integer(row, 5),
                                          .diverged = sql_integer(row, 6),
                                          .exited = sql_integer(row, 9),
                                          .mounts = sql_integer(row, 10),
                                          .location = sql_integer(row, 11),
                                          .is_from_1_0 = sql_integer(row, 12),
                                          .mounted_path = sql_integer(row, 13),
                                          .mount_count = sql_integer(row, 14)};
    x->id = sql_integer(row, 7);
    x->committed = x->position;
    return index_end(x);
}

void index_begin(struct file_index *x)
{
    sql_run(&x->sql, "BEGIN", "");
}

bool index_end(struct file_index *x)
{
    const struct index_position *p = &x->position;

    if (memcmp(p, &x->committed, sizeof *p) != 0) {
        sql_run(&x->sql,
                "UPDATE position SET version = ?, stamp = ?, copied = ?, "
                "compared = ?, patterns = ?, is_source = ?, diverged = ?, "
                "exited = ?, mounts = ?, location = ?, is_from_1_0 = ?, "
                "mounted_path = ?, mount_count = ?",
                "iiiiiiiiiiiii", p->version, p->stamp, p->copied, p->compared,
                p->patterns, p->is_source, p->diverged, p->exited, p->mounts,
                p->location, p->is_from_1_0, p->mounted_path, p->mount_count);
    }
    if (sql_end(&x->sql)) {
        x->committed = x->position;
        return true;
    }
    x->position = x->committed;
    if (x->sql.corrupt) {
        (void)unlinkat(x->directory, INDEX_FILE, 0);
    }
    return false;
}

enum index_state index_queue_of(const struct tree_file *f)
{
    return S_ISREG(f->st.st_mode) && f->st.st_size > MIRROR_CHUNK_BYTES
               ? INDEX_LARGE
               : INDEX_SMALL;
}

void index_row_describe(struct index_row *row, const struct tree_file *f)
{
    if (row->path != f->path) {
        snprintf(row->path, sizeof row->path, "%s", f->path);
    }
    row->signature = f->signature;
    row->ctime = f->st.st_ctime;
    row->identity = f->identity;
}

static bool read_row(sqlite3_stmt *found, struct index_row *row)
{
    if (found == NULL) {
        return false;
    }
    snprintf(row->path, sizeof row->path, "%s", sql_text(found, 0));
    row->state = (enum index_state)sql_integer(found, 1);
    row->signature = sql_integer(found, 2);
    row->ctime = sql_integer(found, 3);
    row->digest = sql_integer(found, 4);
    row->since_ms = sql_integer(found, 5);
    row->error = sql_integer(found, 6);
    row->identity = sql_integer(found, 7);
    return true;
}

bool index_get(struct file_index *x, const char *path, struct index_row *row)
{
    return read_row(sql_run(&x->sql, SELECT_ROW "path = ?", "t", path), row);
}

void index_put(struct file_index *x, const struct index_row *row)
{
    sql_run(&x->sql, "REPLACE INTO files VALUES(?, ?, ?, ?, ?, ?, ?, ?)",
            "tiiiiiii", row->path, (int64_t)row->state, row->signature,
            row->ctime, row->digest, row->since_ms, row->error, row->identity);
    if (row->state == INDEX_STORED) {
        index_remove_departure(x, row->path);
    }
}

void index_remove(struct file_index *x, const char *path)
{
    sql_run(&x->sql, "DELETE FROM files WHERE path = ?", "t", path);
    index_set_linked(x, path, false);
    index_remove_departure(x, path);
}

void index_clear(struct file_index *x)
{
    sql_run(&x->sql, "DELETE FROM files", "");
    sql_run(&x->sql, "DELETE FROM departures", "");
}

/* The character after the slash is "0". */
bool index_next_below(struct file_index *x, const char *top,
                      struct index_row *row)
{
    return read_row(top[0] == '\0'
                        ? sql_run(&x->sql, SELECT_ROW "path > ? ORDER BY path",
                                  "t", row->path)
                        : sql_run(&x->sql,
                                  SELECT_ROW "path > max(?1, ?2 || '/') AND "
                                             "path < ?2 || '0' ORDER BY path",
                                  "tt", row->path, top),
                    row);
}

bool index_next_link(struct file_index *x, struct index_row *row)
{
    return read_row(
        sql_run(&x->sql,
                "SELECT * FROM files INDEXED BY links WHERE "
                "inode <> 0 AND inode = ? AND path > ? ORDER BY path",
                "it", row->identity, row->path),
        row);
}

void index_set_linked(struct file_index *x, const char *path, bool is_linked)
{
    sql_run(&x->sql,
            is_linked ? "INSERT OR IGNORE INTO linked VALUES(?)"
                      : "DELETE FROM linked WHERE path = ?",
            "t", path);
}

bool index_next_linked(struct file_index *x, struct index_row *row)
{
    return read_row(sql_run(&x->sql,
                            "SELECT files.* FROM linked CROSS JOIN files "
                            "USING(path) WHERE linked.path > ? "
                            "ORDER BY linked.path",
                            "t", row->path),
                    row);
}

bool index_oldest(struct file_index *x, enum index_state state,
                  struct index_row *row)
{
    return read_row(sql_run(&x->sql,
                            SELECT_ROW "state <> 0 AND state = ? "
                                       "ORDER BY error, since_ms, path DESC",
                            "i", (int64_t)state),
                    row);
}

bool index_find_oldest(struct file_index *x, enum index_state state,
                       index_filter_cb *accepts, const void *arg,
                       struct index_row *row)
{
    bool found = index_oldest(x, state, row);

    while (found && !accepts(arg, row)) {
        found = read_row(sql_next(&x->sql), row);
    }
    return found;
}

bool index_next_held(struct file_index *x, struct index_row *row)
{
    static_assert(INDEX_HELD == 6, "the index `held` has this number");
    return read_row(sql_run(&x->sql,
                            "SELECT * FROM files INDEXED BY held "
                            "WHERE state = 6 AND path > ? ORDER BY path",
                            "t", row->path),
                    row);
}

bool index_has_queued_below(struct file_index *x, const char *top)
{
    return sql_run(
               &x->sql,
               SELECT_ROW
               "path > ?1 || '/' AND path < ?1 || '0' AND state IN (?2, ?3)",
               "tii", top, (int64_t)INDEX_SMALL, (int64_t)INDEX_LARGE) != NULL;
}

void index_restart_clock(struct file_index *x, int64_t now_ms)
{
    sql_run(&x->sql,
            "UPDATE files INDEXED BY queues SET since_ms = ? WHERE state <> 0",
            "i", now_ms);
    sql_run(&x->sql, "UPDATE departures SET since_ms = ?", "i", now_ms);
}

bool index_find_refused(struct file_index *x, int64_t error,
                        struct index_row *row)
{
    return read_row(
        sql_run(&x->sql, SELECT_ROW "state <> 0 AND state = ? AND error = ?",
                "ii", (int64_t)INDEX_REFUSED, error),
        row);
}

int index_count_refused(struct file_index *x, int64_t ignored,
                        struct index_row *row)
{
    sqlite3_stmt *found = sql_run(
        &x->sql,
        "SELECT *, count(*) FROM (" SELECT_ROW
        "state <> 0 AND state = ? AND error <> ? LIMIT ?)",
        "iii", (int64_t)INDEX_REFUSED, ignored, (int64_t)INDEX_COUNT_MAX);

    return read_row(found, row) ? (int)sql_integer(found, 8) : 0;
}

bool index_find_flaw(struct file_index *x, enum index_flaw lowest,
                     struct index_row *row)
{
    return read_row(
        sql_run(&x->sql,
                SELECT_ROW
                "state = 0 AND error <> 0 AND error >= ? ORDER BY error",
                "i", (int64_t)lowest),
        row);
}

/* ---- departures ---------------------------------------------------------- */

void index_add_departure(struct file_index *x, const char *path,
                         int64_t identity, int64_t now_ms)
{
    sql_run(&x->sql,
            "INSERT OR IGNORE INTO departures VALUES(NULL, ?, ?, ?, 0)", "tii",
            path, identity, now_ms);
}

void index_release_departure(struct file_index *x, const char *path)
{
    sql_run(&x->sql, "UPDATE departures SET identity = 0 WHERE path = ?", "t",
            path);
}

void index_remove_departure(struct file_index *x, const char *path)
{
    sql_run(&x->sql, "DELETE FROM departures WHERE path = ?", "t", path);
}

void index_mark_cycle(struct file_index *x, const char *path)
{
    sql_run(&x->sql, "UPDATE departures SET is_in_cycle = 1 WHERE path = ?",
            "t", path);
}

bool index_has_departure(struct file_index *x, const char *path)
{
    return sql_run(&x->sql, "SELECT 1 FROM departures WHERE path = ?", "t",
                   path) != NULL;
}

static bool read_departure(sqlite3_stmt *found, struct departure *d)
{
    if (found == NULL) {
        return false;
    }
    d->number = sql_integer(found, 0);
    snprintf(d->path, sizeof d->path, "%s", sql_text(found, 1));
    d->identity = sql_integer(found, 2);
    d->since_ms = sql_integer(found, 3);
    d->is_in_cycle = sql_integer(found, 4) != 0;
    return true;
}

bool index_previous_departure(struct file_index *x, struct departure *d)
{
    return read_departure(
        sql_run(&x->sql,
                "SELECT * FROM departures INDEXED BY newest WHERE "
                "identity <> 0 AND number < ? ORDER BY number DESC",
                "i", d->number),
        d);
}

bool index_find_holder(struct file_index *x, const char *path,
                       bool is_directory, struct departure *d)
{
    char name[MIRROR_PATH_BYTES];

    snprintf(name, sizeof name, "%s", path);
    for (char *end = name + strlen(name); end != NULL;
         end = strrchr(name, '/')) {
        *end = '\0';
        if (read_departure(
                sql_run(&x->sql, SELECT_DEPARTURE "path = ?", "t", name), d)) {
            return true;
        }
    }
    return !is_directory &&
           read_departure(sql_run(&x->sql,
                                  "SELECT * FROM departures INDEXED BY holders "
                                  "WHERE identity <> 0 AND path > ?1 || '/' "
                                  "AND path < ?1 || '0'",
                                  "t", path),
                          d);
}

bool index_find_cycle(struct file_index *x, struct departure *d)
{
    return read_departure(
        sql_run(&x->sql, SELECT_DEPARTURE "is_in_cycle = 1", ""), d);
}
