/* Opening and creating store.db.
 *
 * Debian's SQLite overwrites what it deletes, unless it is told not to: every
 * entry would be written twice.
 *
 * Overwriting blocks that were written before costs half of what extending a
 * file does, so only store_shrink.c truncates the write-ahead log. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/own_mark.h"
#include "base/sqlite_check.h"
#include "consensus/store/reserve.h"
#include "consensus/store/starts.h"
#include "consensus/store/store_db.h"

#define CACHE_SIZE "PRAGMA cache_size = -1024;"

static int run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

static int count_frames(void *data, sqlite3 *db, const char *name, int frames)
{
    struct store_db *s = data;

    (void)db;
    (void)name;
    s->wal_frames = (unsigned)frames;
    return SQLITE_OK;
}

static int make_folder(const char *folder, char *why, size_t why_size)
{
    int rv = folder_make(folder);

    if (rv != 0) {
        snprintf(why, why_size, "cannot create the directory %s: %s", folder,
                 err_str(rv));
    }
    return rv;
}

int store_db_error(struct store_db *s, const char *path, int rv, char *why,
                   size_t why_size)
{
    rv = s->db != NULL ? sqlite_cause(s->db, rv) : rv;
    switch (rv) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        snprintf(why, why_size,
                 "%s is in use by another running node; stop it, or give "
                 "this one another -raft-path",
                 path);
        return ERR_BUSY;
    case SQLITE_NOTADB:
        snprintf(why, why_size,
                 "%s is not a Raft log of marmot, or its header is corrupt. "
                 "Correct -raft-path, or " STORE_REPLACE_NODE,
                 path);
        return ERR_CORRUPT;
    case SQLITE_CORRUPT:
        snprintf(why, why_size,
                 "%s is corrupt, and its peers cannot repair "
                 "it; " STORE_REPLACE_NODE,
                 path);
        return ERR_CORRUPT;
    case SQLITE_FULL:
        snprintf(why, why_size,
                 "no space on the disk of %s: free at least %u MB; the node "
                 "resumes automatically",
                 path, RESERVE_BYTES >> 20);
        return ERR_FULL;
    default:
        snprintf(why, why_size, "cannot use %s: %s", path,
                 (sqlite3_errcode(s->db) & 0xff) != rv ? sqlite3_errstr(rv)
                                                       : sqlite3_errmsg(s->db));
        return ERR_IO;
    }
}

static int configure(struct store_db *s)
{
    int rv, on = 1;

    sqlite3_extended_result_codes(s->db, 1);
    /* The files stay as they are until they have been verified. */
    sqlite3_db_config(s->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    rv = run(s->db,
             "PRAGMA page_size = 8192;"
             "PRAGMA locking_mode = EXCLUSIVE;"
             "PRAGMA journal_mode = WAL;"
             "PRAGMA synchronous = FULL;"
             "PRAGMA wal_autocheckpoint = 0;"
             "PRAGMA temp_store = MEMORY;"
             "PRAGMA secure_delete = OFF;" CACHE_SIZE);
    if (rv != SQLITE_OK) {
        return rv;
    }
    sqlite3_wal_hook(s->db, count_frames, s);
    sqlite3_file_control(s->db, NULL, SQLITE_FCNTL_PERSIST_WAL, &on);
    return run(s->db, "BEGIN IMMEDIATE; COMMIT");
}

static bool is_format(int64_t version, int format)
{
    return version == format || version == format + STORE_USER_VERSION_CORRUPT;
}

static int check_format(struct store_db *s, const char *path, bool *fresh,
                        char *why, size_t why_size)
{
    const int newest = STORE_USER_VERSION_RING + STORE_USER_VERSION_CORRUPT;
    int64_t application = 0, version = 0, things = 0;
    int rv = store_db_number(s->db, "PRAGMA application_id", &application);

    if (rv == SQLITE_OK) {
        rv = store_db_number(s->db, "PRAGMA user_version", &version);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_number(s->db, "SELECT count(*) FROM sqlite_schema",
                             &things);
    }
    if (rv != SQLITE_OK) {
        return store_db_error(s, path, rv, why, why_size);
    }
    *fresh = application == 0 && version == 0 && things == 0;
    if (*fresh) {
        return 0;
    }
    if (application != STORE_APPLICATION_ID) {
        return store_db_error(s, path, SQLITE_NOTADB, why, why_size);
    }
    s->ring_is_fixed = is_format(version, STORE_USER_VERSION_FIXED_RING);
    s->ring_counts =
        s->ring_is_fixed || is_format(version, STORE_USER_VERSION_RING);
    if (!s->ring_counts && !is_format(version, STORE_USER_VERSION)) {
        snprintf(why, why_size,
                 "%s has format %lld, this program knows only %d to %d; run "
                 "the version of marmot that wrote it",
                 path, (long long)version, STORE_USER_VERSION, newest);
        return ERR_VERSION;
    }
    return 0;
}

static const char schema[] =
    "CREATE TABLE node(key TEXT PRIMARY KEY, value) WITHOUT ROWID;"
    "CREATE TABLE peers(node_id INTEGER PRIMARY KEY, store BLOB NOT NULL,"
    "  starts INTEGER NOT NULL);"
    "CREATE TABLE meta(grp INTEGER PRIMARY KEY, term INTEGER NOT NULL,"
    "  vote INTEGER NOT NULL);"
    "CREATE TABLE log(id INTEGER PRIMARY KEY, grp INTEGER NOT NULL,"
    "  idx INTEGER NOT NULL, term INTEGER NOT NULL, type INTEGER NOT NULL,"
    "  data BLOB NOT NULL);"
    "CREATE TABLE snapshots(grp INTEGER PRIMARY KEY, idx INTEGER NOT NULL,"
    "  term INTEGER NOT NULL, conf_idx INTEGER NOT NULL, conf BLOB NOT NULL,"
    "  first INTEGER NOT NULL, data BLOB NOT NULL);"
    "PRAGMA application_id = 1296846663; PRAGMA user_version = 2;";

static_assert(STORE_APPLICATION_ID == 1296846663 && STORE_USER_VERSION == 2,
              "the schema's text says the same");

static int prepare(struct store_db *s)
{
    const struct {
        sqlite3_stmt **statement;
        const char *sql;
    } all[] = {
        {&s->begin, "BEGIN IMMEDIATE"},
        {&s->commit, "COMMIT"},
        {&s->append, "INSERT INTO log VALUES(?, ?, ?, ?, ?, ?)"},
        {&s->truncate, "DELETE FROM log WHERE grp = ? AND idx >= ?"},
        {&s->snapshot,
         "INSERT OR REPLACE INTO snapshots VALUES(?, ?, ?, ?, ?, ?, ?)"},
        {&s->rows,
         "SELECT id, grp, idx, length(data) FROM log WHERE id >= ?"
         " ORDER BY id"},
        {&s->delete, "DELETE FROM log WHERE id = ?"},
        {&s->meta, "INSERT OR REPLACE INTO meta VALUES(?, ?, ?)"},
        {&s->peer, "INSERT OR REPLACE INTO peers VALUES(?, ?, ?)"},
        {&s->node, "INSERT OR REPLACE INTO node VALUES(?, ?)"},
    };
    int rv = SQLITE_OK;

    for (size_t i = 0; i < sizeof all / sizeof *all && rv == SQLITE_OK; i++) {
        rv =
            sqlite3_prepare_v3(s->db, all[i].sql, -1, SQLITE_PREPARE_PERSISTENT,
                               all[i].statement, NULL);
    }
    return rv;
}

int store_db_create_tables(struct store_db *s)
{
    int rv = run(s->db, "BEGIN IMMEDIATE");

    if (rv == SQLITE_OK) {
        rv = run(s->db, schema);
    }
    return rv == SQLITE_OK ? prepare(s) : rv;
}

static int create(struct store_db *s, const struct store_options *o)
{
    struct uuid id = o->new_store;
    int rv;

    if (uuid_is_none(&id) && uuid_random(&id) != 0) {
        return SQLITE_IOERR;
    }
    rv = store_db_create_tables(s);
    if (rv == SQLITE_OK) {
        rv = store_db_set(s, "store", id.b, sizeof id.b);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "starts", 0);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "node_id", o->node_id);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "shards", o->shards);
    }
    if (rv == SQLITE_OK && o->joined) {
        rv = store_db_set_number(s, "joined", 1);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set(s, "members", o->members, strlen(o->members));
    }
    if (rv == SQLITE_OK && !uuid_is_none(&o->cluster)) {
        rv = store_db_set(s, "cluster", o->cluster.b, sizeof o->cluster.b);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_bootstrap(s, o);
    }
    return rv == SQLITE_OK ? run(s->db, "COMMIT") : rv;
}

/* The flags of this start against those of the first one. */
static int check_identity(const struct store_db *s,
                          const struct store_options *o, const char *path,
                          char *why, size_t why_size)
{
    const struct store_identity *id = &s->identity;

    if (id->node_id != o->node_id) {
        snprintf(why, why_size,
                 "%s belongs to node %llu, this is node %llu; correct "
                 "-node-id or -raft-path",
                 path, (unsigned long long)id->node_id,
                 (unsigned long long)o->node_id);
        return ERR_MISMATCH;
    }
    if (id->shards != o->shards) {
        snprintf(why, why_size,
                 "the cluster was created with -shards %u and this start says "
                 "%u; it cannot change",
                 id->shards, o->shards);
        return ERR_MISMATCH;
    }
    if (!o->registered && strcmp(id->members, o->members) != 0) {
        snprintf(why, why_size,
                 "the cluster was created with members %s and this start "
                 "names %s; correct -bootstrap",
                 id->members, o->members);
        return ERR_MISMATCH;
    }
    return 0;
}

static int count_start(struct store_db *s)
{
    struct store_identity *id = &s->identity;
    struct uuid random;
    uint64_t mark;
    int rv;

    if (uuid_random(&random) != 0) {
        return SQLITE_IOERR;
    }
    memcpy(&mark, random.b, sizeof mark);
    starts_next(id, mark);
    rv = run(s->db, "BEGIN IMMEDIATE");
    if (rv == SQLITE_OK) {
        rv = store_db_set(s, "opened", id->opened,
                          id->n_opened * sizeof id->opened[0]);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "starts", id->starts);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "checked", id->starts);
    }
    return rv == SQLITE_OK ? run(s->db, "COMMIT") : rv;
}

/* Makes a verified store ready for this start. Returns an SQLite code. */
static int begin_start(struct store_db *s)
{
    struct mark_limits limits = {.shards = s->shards};
    int rv = store_db_end_ring(s);
    int64_t term = 0;

    ring_close(&s->ring);
    sqlite3_db_config(s->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 0, NULL);
    if (rv == SQLITE_OK) {
        rv = store_db_checkpoint(s); /* so that it starts from its beginning */
    }
    if (rv == SQLITE_OK) {
        rv = count_start(s);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_number(s->db, "SELECT max(term) FROM meta", &term);
    }
    if (rv != SQLITE_OK) {
        return rv;
    }
    /* Until the repair, the lost terms may be above those in the table. */
    limits.term = (uint64_t)term + MARK_TERM_HEADROOM;
    if (limits.term < s->identity.repair_term) {
        limits.term = s->identity.repair_term;
    }
    limits.starts = s->identity.starts;
    return mark_set_limits(&s->mark, &limits);
}

/* A corrupt table is left to the verification, which salvages it. */
static int find_next_row(struct store_db *s)
{
    int64_t row;
    int rv =
        store_db_number(s->db, "SELECT ifnull(max(id), 0) + 1 FROM log", &row);

    s->next_row = row;
    return rv == SQLITE_CORRUPT ? SQLITE_OK : rv;
}

/* The log holds the pages of private databases. SQLite would create a file that
 * everyone can read, as earlier releases let it, and gives a new -wal the mode
 * of that file. If the file cannot be created, SQLite reports the reason. */
static void make_private(const char *path, bool create)
{
    char wal[PATH_MAX + 8];

    (void)file_make_private(path, create);
    snprintf(wal, sizeof wal, "%s-wal", path);
    (void)file_make_private(wal, false);
}

/* Creates the store if there is none, unless `o` is NULL. */
static int connect_file(struct store_db *s, const struct store_options *o,
                        const char *path, bool *fresh, char *why,
                        size_t why_size)
{
    int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX |
                (o != NULL ? SQLITE_OPEN_CREATE : 0);
    int rv;

    make_private(path, o != NULL);
    rv = sqlite3_open_v2(path, &s->db, flags, NULL);
    if (rv == SQLITE_OK) {
        rv = configure(s);
    }
    if (rv != SQLITE_OK) {
        return store_db_error(s, path, rv, why, why_size);
    }
    rv = check_format(s, path, fresh, why, why_size);
    if (rv != 0) {
        return rv;
    }
    s->first = must_alloc(SHARDS_MAX * sizeof *s->first);
    s->next_row = 1;
    rv = !*fresh ? prepare(s) : o != NULL ? create(s, o) : SQLITE_NOTADB;
    if (rv == SQLITE_OK) {
        rv = find_next_row(s);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_read_identity(s);
    }
    s->shards = s->identity.shards;
    return rv == SQLITE_OK ? 0 : store_db_error(s, path, rv, why, why_size);
}

int store_db_inspect(struct store_db *s, const char *path, char *why,
                     size_t why_size)
{
    bool fresh = false;

    return connect_file(s, NULL, path, &fresh, why, why_size);
}

static int open_file(struct store_db *s, const struct store_options *o,
                     const char *path, char *why, size_t why_size)
{
    bool fresh = false;
    int rv = connect_file(s, o, path, &fresh, why, why_size);

    if (rv == 0) {
        rv = check_identity(s, o, path, why, why_size);
    }
    if (rv == 0) {
        rv = store_db_reinstate(s, o->folder, why, why_size);
    }
    if (rv == 0) {
        rv = store_db_read_mark(s, o->folder, why, why_size);
    }
    if (rv == 0 && !fresh) {
        rv = store_db_verify(s, o->folder, why, why_size);
    }
    if (rv != 0) {
        return rv;
    }
    rv = begin_start(s);
    return rv == SQLITE_OK ? 0 : store_db_error(s, path, rv, why, why_size);
}

int store_db_open(struct store_db *s, const struct store_options *options,
                  char *why, size_t why_size)
{
    char path[PATH_MAX];
    int rv = make_folder(options->folder, why, why_size);

    memset(s, 0, sizeof *s);
    if (rv != 0) {
        return rv;
    }
    if (snprintf(path, sizeof path, "%s/store.db", options->folder) >=
        (int)sizeof path) {
        snprintf(why, why_size, "the path %.60s... is too long",
                 options->folder);
        return -ENAMETOOLONG;
    }
    own_mark_set(options->folder);
    rv = store_db_finish_salvage(options->folder);
    if (rv != 0) {
        snprintf(why, why_size, "cannot use %s: %s", path, err_str(rv));
        return rv;
    }
    rv = open_file(s, options, path, why, why_size);
    if (rv == -EAGAIN) { /* The files have been replaced. */
        store_db_close(s);
        rv = open_file(s, options, path, why, why_size);
    }
    if (rv != 0) {
        store_db_close(s);
    }
    return rv;
}

void store_db_close(struct store_db *s)
{
    sqlite3_finalize(s->begin);
    sqlite3_finalize(s->commit);
    sqlite3_finalize(s->append);
    sqlite3_finalize(s->truncate);
    sqlite3_finalize(s->snapshot);
    sqlite3_finalize(s->rows);
    sqlite3_finalize(s->delete);
    sqlite3_finalize(s->meta);
    sqlite3_finalize(s->peer);
    sqlite3_finalize(s->node);
    ring_close(&s->ring);
    mark_close(&s->mark);
    sqlite3_close(s->db);
    free(s->first);
    free(s->peers);
    memset(s, 0, sizeof *s);
}
