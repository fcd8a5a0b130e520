/* Stores mirrored directories in SQLite tables. An *entry* describes one file,
 * directory or link. A deletion is an entry with mode 0, so a standby finds all
 * changes by reading the entries above the last version that it has applied.
 *
 * A file's content is split into *chunks* of at most 512 KiB, and its entry
 * lists their keys. The key is normally the chunk's hash, so equal chunks of a
 * directory are stored once. Each chunk counts the references from entries. A
 * chunk without any is *garbage*, which files_db_collect() deletes in batches.
 *
 * Errors are recorded in a shared struct failure (failure.h), so a sequence of
 * statements needs only one check at its end. */
#include "hosting/mirror/files_db.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/new_file.h"
#include "base/path.h"

#define FORMAT_VERSION 1
#define SMALL_FILE_BYTES 8192
#define COLLECT_BYTES (32 << 20)
#define COLLECT_CHUNKS 512
#define HASH_LEN ((size_t)MIRROR_HASH_BYTES)

#define SELECT_ENTRY                                                      \
    "SELECT path, version, mode, uid, gid, mtime_ns, size, content FROM " \
    "entries WHERE directory = ?1 AND "

/* The bytes have a table of their own, because SQLite rewrites a whole row to
 * change its number of uses. */
static const char schema[] =
    "PRAGMA application_id = 0x4d524d46; PRAGMA user_version = 1;"
    "CREATE TABLE directories(id INTEGER PRIMARY KEY, name TEXT UNIQUE);"
    "CREATE TABLE commits(directory, version, stamp, writer, generation, "
    "entries, complete, PRIMARY KEY(directory, version)) WITHOUT ROWID;"
    "CREATE TABLE entries(directory, path TEXT, version, mode, uid, gid, "
    "mtime_ns, size, content, UNIQUE(directory, path), "
    "UNIQUE(directory, version));"
    "CREATE INDEX deletions ON entries(directory, version) WHERE mode = 0;"
    "CREATE TABLE chunks(directory, hash, data INTEGER, uses, "
    "PRIMARY KEY(directory, hash)) WITHOUT ROWID;"
    "CREATE INDEX garbage ON chunks(directory, data) WHERE uses = 0;"
    "CREATE TABLE data(id INTEGER PRIMARY KEY, bytes)";

/* ---- transactions -------------------------------------------------------- */

static bool has_schema(struct sql *s)
{
    if (sql_run(s, "SELECT 1 FROM sqlite_schema", "") == NULL) {
        return false;
    }
    if (sql_integer(sql_run(s, "PRAGMA application_id", ""), 0) !=
        MIRROR_APPLICATION_ID) {
        return failure_set(s->failure,
                           "%s is not a database of mirrored files. Check the "
                           "path, which is DB.files or the value of -files-db",
                           s->path);
    }
    return sql_integer(sql_run(s, "PRAGMA user_version", ""), 0) ==
               FORMAT_VERSION ||
           failure_set(s->failure, "%s has a newer format. Upgrade Marmot",
                       s->path);
}

void files_db_begin(struct files_db *db, const char *name, bool writes)
{
    struct sql *s = &db->sql;
    sqlite3_stmt *row;

    db->directory = 0;
    db->head = (struct files_commit){0};
    sql_run(s, writes ? "BEGIN IMMEDIATE" : "BEGIN", "");
    if (!has_schema(s)) {
        if (!writes) {
            return;
        }
        sql_script(s, schema);
    }
    if (writes) {
        sql_run(s, "INSERT OR IGNORE INTO directories(name) VALUES(?)", "t",
                name);
    }
    db->directory = sql_integer(
        sql_run(s, "SELECT id FROM directories WHERE name = ?", "t", name), 0);
    row =
        sql_run(s,
                "SELECT version, stamp, writer, generation, entries, complete "
                "FROM commits WHERE directory = ? ORDER BY version DESC",
                "i", db->directory);
    db->head = (struct files_commit){.version = sql_integer(row, 0),
                                     .stamp = sql_integer(row, 1),
                                     .writer = sql_integer(row, 2),
                                     .generation = sql_integer(row, 3),
                                     .entries = sql_integer(row, 4),
                                     .complete = sql_integer(row, 5) != 0};
}

bool files_db_commit(struct files_db *db)
{
    struct files_commit *c = &db->head;
    int64_t oldest = ++c->version - FILES_DB_VERSIONS_KEPT;

    c->stamp = sql_random();
    sql_run(&db->sql, "INSERT INTO commits VALUES(?, ?, ?, ?, ?, ?, ?)",
            "iiiiiii", db->directory, c->version, c->stamp, c->writer,
            c->generation, c->entries, (int64_t)c->complete);
    sql_run(&db->sql, "DELETE FROM commits WHERE directory = ? AND version < ?",
            "ii", db->directory, oldest);
    sql_run(&db->sql,
            "DELETE FROM entries INDEXED BY deletions "
            "WHERE directory = ? AND version < ? AND mode = 0",
            "ii", db->directory, oldest);
    return sql_end(&db->sql);
}

bool files_db_wait_current(struct files_db *db)
{
    sql_script(&db->sql, "PRAGMA marmot_wait = 'now,1000,error'");
    return !db->sql.failure->set;
}

bool files_db_has_commit(struct files_db *db, int64_t version, int64_t stamp)
{
    return db->directory != 0 &&
           sql_run(&db->sql,
                   "SELECT 1 FROM commits "
                   "WHERE directory = ? AND version = ? AND stamp = ?",
                   "iii", db->directory, version, stamp) != NULL;
}

bool files_db_has_other_writer(struct files_db *db, int64_t version,
                               int64_t writer)
{
    return sql_run(&db->sql,
                   "SELECT 1 FROM commits "
                   "WHERE directory = ? AND version > ? AND writer <> ?",
                   "iii", db->directory, version, writer) != NULL;
}

/* ---- locations ----------------------------------------------------------- */

void files_db_add_location(struct files_db *db, const char *path,
                           const char *relative)
{
    sql_script(
        &db->sql,
        "CREATE TABLE IF NOT EXISTS locations(directory, path, relative, "
        "PRIMARY KEY(directory, path, relative)) WITHOUT ROWID");
    sql_run(&db->sql, "INSERT OR IGNORE INTO locations VALUES(?, ?, ?)", "itt",
            db->directory, path, relative);
}

const char *files_db_other_location(struct files_db *db, const char *path,
                                    const char *relative)
{
    sqlite3_stmt *row = sql_run(
        &db->sql, "SELECT 1 FROM sqlite_schema WHERE name = 'locations'", "");

    if (row != NULL) {
        row = sql_run(&db->sql,
                      "SELECT path = ? OR relative = ?, path FROM locations "
                      "WHERE directory = ? ORDER BY 1 DESC",
                      "tti", path, relative, db->directory);
    }
    return row != NULL && sql_integer(row, 0) == 0 ? sql_text(row, 1) : NULL;
}

/* ---- names of owners and groups ------------------------------------------ */

int64_t files_db_add_name(struct files_db *db, const char *name)
{
    sql_script(&db->sql,
               "CREATE TABLE IF NOT EXISTS names(id INTEGER PRIMARY KEY, "
               "name TEXT UNIQUE)");
    sql_run(&db->sql, "INSERT OR IGNORE INTO names(name) VALUES(?)", "t", name);
    return sql_integer(sql_run(&db->sql, "SELECT id FROM names WHERE name = ?",
                               "t", name),
                       0) &
           INT32_MAX;
}

const char *files_db_name(struct files_db *db, int64_t id)
{
    sqlite3_stmt *row =
        sql_run(&db->sql, "SELECT name FROM names WHERE id = ?", "i", id);

    return row != NULL ? sql_text(row, 0) : "";
}

/* ---- reading ------------------------------------------------------------- */

static const char *stored_path(const char *path)
{
    return file_path_is_top(path) ? FILES_DB_TOP : path;
}

static bool fail_entry(struct files_db *db, const char *path)
{
    return failure_set(db->sql.failure,
                       "%s has an invalid entry for \"%.100s\". Restore that "
                       "database from a backup",
                       db->sql.path, path);
}

static bool read_entry(struct files_db *db, sqlite3_stmt *row,
                       struct file_entry *e)
{
    const void *content;
    size_t len;

    if (row == NULL) {
        return false;
    }
    file_entry_init(e, sql_text(row, 0), NULL);
    e->version = sql_integer(row, 1);
    e->mode = sql_integer(row, 2);
    e->uid = sql_integer(row, 3);
    e->gid = sql_integer(row, 4);
    e->mtime_ns = sql_integer(row, 5);
    e->size = sql_integer(row, 6);
    content = sqlite3_column_blob(row, 7);
    len = (size_t)sqlite3_column_bytes(row, 7);
    if (!path_is_plain(e->path) || len > sizeof e->content ||
        strlen(e->path) > MIRROR_PATH_MAX ||
        strlen(e->path) != (size_t)sqlite3_column_bytes(row, 0)) {
        return fail_entry(db, e->path);
    }
    if (strcmp(e->path, FILES_DB_TOP) == 0) {
        if (!S_ISDIR(e->mode)) {
            return fail_entry(db, e->path);
        }
        memcpy(e->path, MIRROR_TOP, sizeof MIRROR_TOP);
    }
    if (content != NULL) {
        memcpy(e->content, content, len);
        e->content_len = len;
    }
    return true;
}

bool files_db_get(struct files_db *db, const char *path, struct file_entry *e)
{
    file_entry_init(e, path, NULL);
    return db->directory != 0 &&
           read_entry(db,
                      sql_run(&db->sql, SELECT_ENTRY "path = ?2 AND mode <> 0",
                              "it", db->directory, stored_path(path)),
                      e);
}

int64_t files_db_mode(struct files_db *db, const char *path)
{
    return sql_integer(
        sql_run(&db->sql,
                "SELECT mode FROM entries WHERE directory = ? AND path = ?",
                "it", db->directory, stored_path(path)),
        0);
}

bool files_db_next_change(struct files_db *db, int64_t version,
                          struct file_entry *e)
{
    return read_entry(
        db,
        sql_run(&db->sql, SELECT_ENTRY "version > ?2 ORDER BY version", "ii",
                db->directory, version),
        e);
}

/* Finds the first entry whose path is greater than `after`. */
static bool next_entry(struct files_db *db, const char *after,
                       struct file_entry *e)
{
    return read_entry(
        db,
        sql_run(&db->sql, SELECT_ENTRY "path > ?2 AND mode <> 0 ORDER BY path",
                "it", db->directory, stored_path(after)),
        e);
}

void files_db_list(struct files_db *db, files_db_visit_cb *visit, void *arg)
{
    char name[MIRROR_PATH_BYTES];
    struct file_entry e;
    sqlite3_stmt *row;

    db->directory = 0;
    sql_run(&db->sql, "BEGIN", "");
    while (has_schema(&db->sql) &&
           (row = sql_run(
                &db->sql,
                "SELECT id, name FROM directories WHERE id > ? ORDER BY id",
                "i", db->directory)) != NULL) {
        db->directory = sql_integer(row, 0);
        snprintf(name, sizeof name, "%s", sql_text(row, 1));
        for (e.path[0] = '\0'; next_entry(db, e.path, &e);) {
            if (!file_path_is_top(e.path)) {
                visit(arg, name, &e);
            }
        }
    }
    sql_end(&db->sql);
}

int files_db_copy(struct files_db *db, const struct file_entry *e, size_t first,
                  int fd)
{
    int64_t size = (int64_t)first * MIRROR_CHUNK_BYTES;

    for (size_t at = first * HASH_LEN; at + HASH_LEN <= e->content_len;
         at += HASH_LEN) {
        sqlite3_stmt *row =
            sql_run(&db->sql,
                    "SELECT bytes FROM chunks JOIN data ON id = chunks.data "
                    "WHERE directory = ? AND hash = ?",
                    "ib", db->directory, e->content + at, HASH_LEN);
        const void *bytes = row != NULL ? sqlite3_column_blob(row, 0) : NULL;
        int len = bytes != NULL ? sqlite3_column_bytes(row, 0) : 0;
        int rv = file_write_all(fd, bytes, (size_t)len);

        if (rv != 0) {
            return rv;
        }
        size += len;
    }
    if (size != e->size) {
        fail_entry(db, e->path);
    }
    return 0;
}

/* ---- writing ------------------------------------------------------------- */

/* If the entry at `path` has only the chunk with this hash, replaces the hash
 * with that chunk's key. */
static bool reuse_key(struct files_db *db, const char *path, uint8_t *hash)
{
    struct file_entry old;

    if (!files_db_get(db, path, &old) || !S_ISREG(old.mode) ||
        old.content_len != HASH_LEN || !file_chunk_has_key(hash, old.content)) {
        return false;
    }
    memcpy(hash, old.content, HASH_LEN);
    return true;
}

/* Each hash changes a random page of the table `chunks`, which costs more than
 * a small file. Such a file's key begins with its id instead, and is not
 * shared.
 */
void files_db_add_chunk(struct files_db *db, struct file_entry *e,
                        const void *bytes, size_t len)
{
    uint8_t *key = e->content + e->content_len;
    bool is_small = e->size <= SMALL_FILE_BYTES;
    struct sql *s = &db->sql;
    int64_t id;

    file_chunk_hash(bytes, len, key);
    e->content_len += HASH_LEN;
    if (is_small
            ? reuse_key(db, e->path, key)
            : sql_run(s,
                      "SELECT 1 FROM chunks WHERE directory = ? AND hash = ?",
                      "ib", db->directory, key, HASH_LEN) != NULL) {
        return;
    }
    sql_run(s, "INSERT INTO data(bytes) VALUES(?)", "b", bytes, len);
    id = sqlite3_last_insert_rowid(s->db);
    if (is_small) {
        put_be32(key, (uint32_t)(id >> 32));
        put_be32(key + 4, (uint32_t)id);
    }
    sql_run(s, "INSERT INTO chunks VALUES(?, ?, ?, 0)", "ibi", db->directory,
            key, HASH_LEN, id);
}

static void count_uses(struct files_db *db, const struct file_entry *e,
                       size_t from, int64_t change)
{
    db->head.entries += e->mode != 0 && !file_path_is_top(e->path) ? change : 0;
    for (size_t at = from; S_ISREG(e->mode) && at + HASH_LEN <= e->content_len;
         at += HASH_LEN) {
        sql_run(&db->sql,
                "UPDATE chunks SET uses = uses + ? "
                "WHERE directory = ? AND hash = ?",
                "iib", change, db->directory, e->content + at, HASH_LEN);
    }
}

static void replace(struct files_db *db, const struct file_entry *old,
                    const struct file_entry *e)
{
    size_t same = 0;

    while (S_ISREG(e->mode) && S_ISREG(old->mode) &&
           same + HASH_LEN <= e->content_len &&
           same + HASH_LEN <= old->content_len &&
           memcmp(e->content + same, old->content + same, HASH_LEN) == 0) {
        same += HASH_LEN;
    }
    count_uses(db, e, same, 1);
    count_uses(db, old, same, -1);
    sql_run(&db->sql, "REPLACE INTO entries VALUES(?, ?, ?, ?, ?, ?, ?, ?, ?)",
            "itiiiiiib", db->directory, stored_path(e->path),
            ++db->head.version, e->mode, e->uid, e->gid, e->mtime_ns, e->size,
            e->content, e->content_len);
}

/* The character after the slash is "0". */
static void delete_below(struct files_db *db, const char *path)
{
    struct file_entry old, deletion;

    snprintf(deletion.path, sizeof deletion.path, "%.*s/", MIRROR_PATH_MAX,
             path);
    while (read_entry(db,
                      sql_run(&db->sql,
                              SELECT_ENTRY "path > ?2 AND path < ?3 || '0' AND "
                                           "mode <> 0 ORDER BY path",
                              "itt", db->directory, deletion.path, path),
                      &old)) {
        file_entry_init(&deletion, old.path, NULL);
        replace(db, &old, &deletion);
    }
}

void files_db_put(struct files_db *db, const struct file_entry *e)
{
    struct file_entry old;

    files_db_get(db, e->path, &old);
    if (S_ISDIR(old.mode) && !S_ISDIR(e->mode)) {
        delete_below(db, e->path);
    }
    if (file_entry_digest(&old) != file_entry_digest(e)) {
        replace(db, &old, e);
    }
}

void files_db_clear(struct files_db *db)
{
    struct sql *s = &db->sql;

    sql_run(s, "DELETE FROM entries WHERE directory = ?", "i", db->directory);
    sql_run(s, "DELETE FROM commits WHERE directory = ?", "i", db->directory);
    sql_run(s, "UPDATE chunks SET uses = 0 WHERE directory = ?", "i",
            db->directory);
    db->head.entries = 0;
}

static sqlite3_stmt *first_garbage(struct files_db *db)
{
    return sql_run(&db->sql,
                   "SELECT id, length(bytes) FROM chunks INDEXED BY garbage "
                   "CROSS JOIN data ON id = chunks.data "
                   "WHERE directory = ? AND uses = 0",
                   "i", db->directory);
}

bool files_db_has_garbage(struct files_db *db)
{
    return first_garbage(db) != NULL;
}

void files_db_collect(struct files_db *db)
{
    int64_t bytes = 0;
    sqlite3_stmt *row;

    for (int i = 0; i < COLLECT_CHUNKS && bytes < COLLECT_BYTES &&
                    (row = first_garbage(db)) != NULL;
         i++) {
        int64_t id = sql_integer(row, 0);

        bytes += sql_integer(row, 1);
        sql_run(&db->sql, "DELETE FROM data WHERE id = ?", "i", id);
        sql_run(&db->sql,
                "DELETE FROM chunks INDEXED BY garbage "
                "WHERE directory = ? AND data = ? AND uses = 0",
                "ii", db->directory, id);
    }
}
