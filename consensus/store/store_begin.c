/* How many groups a store has, and how they begin. */
#include <limits.h>
#include <stdio.h>

#include "base/err.h"
#include "base/probe.h"
#include "consensus/store/store_db.h"

/* New groups: each begins with the same entry, the configuration, or empty. */
static int begin_groups(struct store_db *s, const struct store_write *w)
{
    struct store_write first = {
        .kind = STORE_APPEND, .index = 1, .entries = w->entries, .n = w->n};
    int rv = SQLITE_OK;

    for (uint32_t g = w->group; g < w->shards && rv == SQLITE_OK; g++) {
        s->first[g] = 1;
        first.group = g;
        rv = w->n == 0 ? SQLITE_OK : store_db_append(s, &first);
        if (rv == SQLITE_OK) {
            rv = store_db_set_meta(s, g, 1, 0);
        }
    }
    return rv;
}

int store_db_bootstrap(struct store_db *s, const struct store_options *o)
{
    struct raft_entry entry = {
        .term = 1,
        .type = RAFT_CHANGE,
        .buf = {.base = (void *)(uintptr_t)o->conf, .len = o->conf_len}};
    const struct store_write all = {
        .shards = o->shards, .entries = &entry, .n = o->joined ? 0 : 1};

    return begin_groups(s, &all);
}

int store_db_grow(struct store_db *s, const struct store_write *w)
{
    int rv = begin_groups(s, w);

    if (rv == SQLITE_OK) {
        rv = sqlite3_exec(s->db,
                          "INSERT OR IGNORE INTO node"
                          " SELECT 'first_shards', value FROM node"
                          " WHERE key = 'shards'",
                          NULL, NULL, NULL);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "shards", w->shards);
    }
    if (rv == SQLITE_OK && w->n == 0) {
        rv =
            store_db_set_number(s, "joined", 1); /* a group may have no entry */
    }
    if (rv == SQLITE_OK) {
        s->shards = w->shards;
    }
    return rv;
}

static int read_shards(sqlite3 *db, uint32_t *shards, uint32_t *first)
{
    int64_t tables = 0, now = 0, began = 0;
    int rv =
        sqlite3_exec(db, "PRAGMA locking_mode = EXCLUSIVE", NULL, NULL, NULL);

    if (rv == SQLITE_OK) {
        rv = store_db_number(db, "SELECT count(*) FROM sqlite_schema", &tables);
    }
    if (rv == SQLITE_OK && tables > 0) {
        rv = store_db_number(db, "SELECT value FROM node WHERE key = 'shards'",
                             &now);
    }
    if (rv == SQLITE_OK && now > 0) {
        rv = store_db_number(
            db, "SELECT value FROM node WHERE key = 'first_shards'", &began);
    }
    if (rv == SQLITE_OK && now > 0 && now <= SHARDS_MAX) {
        *shards = (uint32_t)now;
        *first = (uint32_t)(began > 0 && began <= now ? began : now);
    }
    return rv;
}

int store_db_shards(const char *path, uint32_t *shards, uint32_t *first)
{
    char salvaged[PATH_MAX + 32];
    sqlite3 *db;
    int rv;

    /* After a crash during a salvage, store.db may have lost its WAL. */
    snprintf(salvaged, sizeof salvaged, "%s" STORE_SALVAGED, path);
    *shards = *first = 0;
    rv = probe_path(salvaged);
    if (rv == 0) {
        path = salvaged;
    } else if (rv == ERR_NOT_FOUND) {
        rv = probe_path(path);
    }
    if (rv != 0) {
        return rv == ERR_NOT_FOUND ? SQLITE_OK : SQLITE_CANTOPEN;
    }
    rv = sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, NULL);
    if (rv == SQLITE_OK) {
        /* The files stay as they are, because they may be corrupt. */
        sqlite3_db_config(db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
        rv = read_shards(db, shards, first);
    }
    sqlite3_close(db);
    return rv;
}
