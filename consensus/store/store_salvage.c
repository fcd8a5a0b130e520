/* Replacing a corrupt store with what can still be read of it.
 *
 * The new store keeps the identity of the old one and a valid prefix of each
 * log. It also records a repair term, which keeps the node from voting until a
 * leader has sent it the rest (consensus/event/repair.c).
 *
 *   1. Build store.db.new and check it. A check that rejects every store
 *      thus changes nothing.
 *   2. Link the corrupt files into the directory corrupt-TIME.
 *   3. Rename store.db.new to store.db.salvaged. This is the commit point.
 *   4. Remove store.db-wal and store.ring.
 *   5. Rename store.db.salvaged to store.db.
 *
 * After a crash before step 3 the next start finds the corruption again. After
 * a later crash it repeats steps 4 and 5. A file named store.db exists at all
 * times, because a node that finds none concludes that it is new.
 *
 * A rebuilt store is not rebuilt again before it has started, so failing starts
 * save the files at most once. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "consensus/store/store_db.h"

#define PATH_BYTES (PATH_MAX + 96)
#define NAME_BYTES 64

/* ---- the new store ------------------------------------------------------- */

/* Copies the rows that `select` returns with the statement `insert`. */
static int copy_rows(sqlite3 *from, const char *select, sqlite3_stmt *insert)
{
    sqlite3_stmt *st = NULL;
    int rv = sqlite3_prepare_v2(from, select, -1, &st, NULL);

    while (rv == SQLITE_OK && (rv = sqlite3_step(st)) == SQLITE_ROW) {
        for (int i = 0; i < sqlite3_column_count(st); i++) {
            sqlite3_bind_value(insert, i + 1, sqlite3_column_value(st, i));
        }
        sqlite3_step(insert);
        rv = sqlite3_reset(insert);
    }
    sqlite3_finalize(st);
    return rv == SQLITE_DONE ? SQLITE_OK : rv;
}

/* The term may have been lost with the ring while a later snapshot was not.
 * Raft requires a term that is at least that of the log's end. */
static int copy_meta(struct store_db *to, uint32_t number,
                     const struct store_group *g)
{
    uint64_t last = g->n > 0 ? g->entries[g->n - 1].term : g->snapshot.term;

    return g->term >= last ? store_db_set_meta(to, number, g->term, g->vote)
                           : store_db_set_meta(to, number, last, 0);
}

static int copy_group(struct store_db *to, uint32_t number,
                      const struct store_group *g)
{
    struct store_write w = {.group = number,
                            .index = g->first,
                            .entries = g->entries,
                            .n = (unsigned)g->n,
                            .snapshot = &g->snapshot};
    int rv = copy_meta(to, number, g);

    if (rv == SQLITE_OK && g->snapshot.index != 0) {
        rv = store_db_set_snapshot(to, &w);
    }
    return rv == SQLITE_OK ? store_db_append(to, &w) : rv;
}

/* Peers cannot repair a store that may have forgotten whole shards, or for
 * which the highest term that it voted in is unknown. */
static uint64_t repair_term(const struct store_db *old)
{
    const struct mark_limits *limits = &old->mark.limits;

    return limits->starts == 0 || limits->shards > old->shards ||
                   old->identity.repair_term == STORE_UNREPAIRABLE
               ? STORE_UNREPAIRABLE
               : limits->term + 1;
}

/* Peers refuse a store whose start count has gone back. */
static uint64_t latest_start(const struct store_db *s)
{
    return s->mark.limits.starts != 0 ? s->mark.limits.starts
                                      : s->identity.starts;
}

static int set_identity(struct store_db *to, const struct store_db *old,
                        const char *description)
{
    uint64_t starts = latest_start(old);
    const struct {
        const char *key;
        uint64_t value;
    } numbers[] = {{"starts", starts},
                   {"checked", starts},
                   {"rebuilt", starts},
                   {"commits", old->mark.found[MARK_COMMITS]},
                   {"joined", 1}, /* A shard may be empty now. */
                   {"repair_term", repair_term(old)}};
    int rv = store_db_set(to, "corruption", description, strlen(description));

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers && rv == SQLITE_OK;
         i++) {
        rv = store_db_set_number(to, numbers[i].key, numbers[i].value);
    }
    return rv == SQLITE_OK ? store_db_set_format(to, false) : rv;
}

static int fill(struct store_db *to, const struct store_db *old,
                const struct store_group *groups, const char *description)
{
    int rv = store_db_create_tables(to);

    if (rv == SQLITE_OK) {
        rv = copy_rows(old->db,
                       "SELECT key, value FROM node WHERE key NOT LIKE '%.%'",
                       to->node);
    }
    if (rv == SQLITE_OK) {
        rv = copy_rows(old->db, "SELECT * FROM peers", to->peer);
    }
    for (uint32_t i = 0; i < old->shards && rv == SQLITE_OK; i++) {
        rv = copy_group(to, i, &groups[i]);
    }
    if (rv == SQLITE_OK) {
        rv = set_identity(to, old, description);
    }
    return rv == SQLITE_OK ? sqlite3_exec(to->db, "COMMIT", NULL, NULL, NULL)
                           : rv;
}

/* Returns an SQLite code. */
static int build(const char *path, const struct store_db *old,
                 const struct store_group *groups, const char *description)
{
    struct store_db *to = must_alloc(sizeof *to);
    int rv;

    unlink(path);
    to->shards = old->shards;
    to->next_row = 1;
    (void)file_make_private(path, true);
    rv = sqlite3_open(path, &to->db);
    if (rv == SQLITE_OK) {
        rv = sqlite3_exec(to->db,
                          "PRAGMA page_size = 8192;"
                          "PRAGMA journal_mode = MEMORY;"
                          "PRAGMA synchronous = FULL;",
                          NULL, NULL, NULL);
    }
    if (rv == SQLITE_OK) {
        rv = fill(to, old, groups, description);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_quick_check(to->db);
    }
    store_db_close(to);
    free(to);
    if (rv != SQLITE_OK) {
        unlink(path);
    }
    return rv;
}

/* ---- exchanging the files ------------------------------------------------ */

/* Finds a name for the corrupt files that is not in use. */
static int choose_name(const char *folder, char name[NAME_BYTES])
{
    char path[PATH_BYTES];
    time_t now = time(NULL);
    struct tm utc;
    int rv;

    do {
        strftime(name, NAME_BYTES, STORE_SAVED_PREFIX "%Y%m%dT%H%M%SZ",
                 gmtime_r(&now, &utc));
        snprintf(path, sizeof path, "%s/%s", folder, name);
        now++;
    } while ((rv = probe_path(path)) == 0);
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

/* store.db is linked last, so a directory that has it is complete. */
static const char *const files[] = {"store.db-wal", "store.ring", "store.db"};

void store_db_remove_saved(const char *directory)
{
    char path[PATH_BYTES];

    for (size_t i = sizeof files / sizeof *files; i > 0; i--) {
        snprintf(path, sizeof path, "%s/%s", directory, files[i - 1]);
        unlink(path);
    }
    rmdir(directory);
}

static int save_files(const char *folder, const char *name)
{
    char from[PATH_BYTES], to[PATH_BYTES];
    int rv;

    snprintf(to, sizeof to, "%s/%s", folder, name);
    rv = folder_make(to);
    for (size_t i = 0; i < sizeof files / sizeof *files && rv == 0; i++) {
        snprintf(from, sizeof from, "%s/%s", folder, files[i]);
        snprintf(to, sizeof to, "%s/%s/%s", folder, name, files[i]);
        rv = link(from, to) == 0 || errno == ENOENT ? 0 : -errno;
    }
    return rv == 0 ? folder_sync_of(to) : rv;
}

static int remove_file(const char *folder, const char *name)
{
    char path[PATH_BYTES];

    snprintf(path, sizeof path, "%s/%s", folder, name);
    return unlink(path) == 0 || errno == ENOENT ? folder_sync_of(path) : -errno;
}

static int rename_file(const char *from, const char *to)
{
    return rename(from, to) == 0 ? folder_sync_of(to) : -errno;
}

int store_db_finish_salvage(const char *folder)
{
    char ready[PATH_BYTES], path[PATH_BYTES];
    int rv;

    snprintf(ready, sizeof ready, "%s/store.db" STORE_SALVAGED, folder);
    snprintf(path, sizeof path, "%s/store.db", folder);
    rv = probe_path(ready);
    if (rv != 0) {
        return rv == ERR_NOT_FOUND ? 0 : rv;
    }
    rv = remove_file(folder, "store.db-wal");
    if (rv == 0) {
        rv = remove_file(folder, "store.ring");
    }
    return rv == 0 ? rename_file(ready, path) : rv;
}

/* Steps 2 to 5. Until the commit point, the saved files are only second names
 * of the files in place. */
static int exchange(const char *folder, const char *built, const char *name)
{
    char ready[PATH_BYTES], saved[PATH_BYTES];
    int rv = save_files(folder, name);

    snprintf(ready, sizeof ready, "%s/store.db" STORE_SALVAGED, folder);
    if (rv == 0) {
        rv = rename_file(built, ready);
    }
    if (rv != 0 && probe_path(ready) == ERR_NOT_FOUND) {
        snprintf(saved, sizeof saved, "%s/%s", folder, name);
        store_db_remove_saved(saved);
        unlink(built);
    }
    return rv == 0 ? store_db_finish_salvage(folder) : rv;
}

int store_db_salvage(struct store_db *s, const char *folder,
                     const struct store_group *groups, char *why,
                     size_t why_size)
{
    char built[PATH_BYTES], name[NAME_BYTES];
    char description[STORE_CORRUPTION_MAX];
    int64_t rebuilt;
    int code = store_db_get_number(s, "rebuilt", &rebuilt);
    int rv = choose_name(folder, name);

    if (code == SQLITE_OK && rebuilt == (int64_t)latest_start(s)) {
        code = SQLITE_CORRUPT;
    }
    snprintf(description, sizeof description,
             "%.120s; the files were saved in %s", why, name);
    snprintf(built, sizeof built, "%s/store.db.new", folder);
    if (rv == 0 && code == SQLITE_OK) {
        code = build(built, s, groups, description) & 0xff;
    }
    if (code != SQLITE_OK) {
        rv = code == SQLITE_FULL ? ERR_FULL : ERR_IO;
    }
    if (rv == 0) {
        rv = exchange(folder, built, name);
    }
    if (rv != 0) {
        snprintf(why, why_size,
                 "the Raft log in %s is corrupt and cannot be rebuilt: %s. "
                 "Check the disk and its free space, or " STORE_REPLACE_NODE,
                 folder,
                 code != SQLITE_OK ? sqlite3_errstr(code) : err_str(rv));
    }
    return rv;
}
