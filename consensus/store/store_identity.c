/* Reads the identity of a store and of its peers from store.db. */
#include <string.h>

#include "base/out_of_memory.h"
#include "consensus/store/store_db.h"

static int read_node_row(struct store_identity *id, sqlite3_stmt *st)
{
    const char *key = (const char *)sqlite3_column_text(st, 0);
    const void *value = sqlite3_column_blob(st, 1);
    size_t len = (size_t)sqlite3_column_bytes(st, 1);
    uint64_t n = (uint64_t)sqlite3_column_int64(st, 1);

    if (key == NULL || value == NULL) {
        return len == 0 && key != NULL ? SQLITE_OK : SQLITE_CORRUPT;
    }
    if (strcmp(key, "store") == 0 && len == sizeof id->store.b) {
        memcpy(id->store.b, value, len);
    } else if (strcmp(key, "cluster") == 0 && len == sizeof id->cluster.b) {
        memcpy(id->cluster.b, value, len);
    } else if (strcmp(key, "opened") == 0 && len <= sizeof id->opened) {
        memcpy(id->opened, value, len);
        id->n_opened = (unsigned)(len / sizeof id->opened[0]);
    } else if (strcmp(key, "joined") == 0) {
        id->joined = n != 0;
    } else if (strcmp(key, "starts") == 0) {
        id->starts = n;
    } else if (strcmp(key, "node_id") == 0) {
        id->node_id = n;
    } else if (strcmp(key, "shards") == 0) {
        id->shards = (uint32_t)n;
    } else if (strcmp(key, "members") == 0 && len < sizeof id->members) {
        memcpy(id->members, value, len);
        id->members[len] = '\0';
    } else if (strcmp(key, "repair_term") == 0) {
        id->repair_term = n;
    } else if (strcmp(key, "corruption") == 0 && len < sizeof id->corruption) {
        memcpy(id->corruption, value, len);
    }
    return SQLITE_OK;
}

static int read_identity(struct store_db *s)
{
    sqlite3_stmt *st = NULL;
    int rv =
        sqlite3_prepare_v2(s->db, "SELECT key, value FROM node", -1, &st, NULL);

    while (rv == SQLITE_OK && (rv = sqlite3_step(st)) == SQLITE_ROW) {
        rv = read_node_row(&s->identity, st);
    }
    if (sqlite3_finalize(st) == SQLITE_NOMEM) {
        return SQLITE_NOMEM; /* A column may have been read as NULL. */
    }
    if (rv == SQLITE_DONE && uuid_is_none(&s->identity.store)) {
        return SQLITE_CORRUPT;
    }
    return rv == SQLITE_DONE ? SQLITE_OK : rv;
}

static int read_peers(struct store_db *s)
{
    sqlite3_stmt *st = NULL;
    int rv = sqlite3_prepare_v2(
        s->db, "SELECT node_id, store, starts FROM peers", -1, &st, NULL);

    while (rv == SQLITE_OK && (rv = sqlite3_step(st)) == SQLITE_ROW) {
        struct store_peer *peer;
        s->peers = must_grow(s->peers, (s->n_peers + 1) * sizeof *peer);
        peer = &s->peers[s->n_peers];
        if (sqlite3_column_bytes(st, 1) != sizeof peer->store.b) {
            rv = SQLITE_CORRUPT;
            break;
        }
        peer->node_id = (uint64_t)sqlite3_column_int64(st, 0);
        memcpy(peer->store.b, sqlite3_column_blob(st, 1), sizeof peer->store.b);
        peer->starts = (uint64_t)sqlite3_column_int64(st, 2);
        s->n_peers++;
        rv = SQLITE_OK;
    }
    sqlite3_finalize(st);
    return rv == SQLITE_DONE ? SQLITE_OK : rv;
}

int store_db_read_identity(struct store_db *s)
{
    int rv = read_identity(s);

    return rv == SQLITE_OK ? read_peers(s) : rv;
}
