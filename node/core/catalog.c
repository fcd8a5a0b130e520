/* The uuid index has one key for each database: the uuid that its shard knows,
 * or else the one in its member file. A database may lose either without being
 * reindexed, because every lookup compares the present value. */
#include "node/core/catalog.h"
#include "base/inode.h"
#include "base/invariant.h"
#include "replication/commit/slot_kept.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "wire/placement.h"

static uint32_t hash_uuid(const struct uuid *uuid)
{
    return hash_bytes(uuid->b, UUID_STEM_BYTES);
}

void catalog_init(struct node *n)
{
    struct catalog_index *c = must_alloc(sizeof *c);

    n->catalog = c;
    list_init(&n->databases);
    list_init(&c->active);
    list_init(&c->unchecked);
    list_init(&c->small_checkpoints);
    list_init(&c->large_checkpoints);
    totals_init(&c->totals);
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        list_init(&c->shards[i]);
        list_init(&c->leased[i]);
    }
    for (unsigned i = 0; i < CURSORS; i++) {
        c->cursors[i] = &n->databases;
    }
}

void catalog_close(struct node *n)
{
    hash_table_close(&n->catalog->by_name);
    hash_table_close(&n->catalog->by_path);
    hash_table_close(&n->catalog->by_uuid);
    hash_table_close(&n->catalog->by_inode);
    free(n->catalog);
    deadlines_close(&n->wake_times);
}

static void leave_shard(struct catalog_index *c, struct database *db)
{
    if (!list_empty(&db->entry->in_shard)) {
        list_remove(&db->entry->in_shard);
        list_remove(&db->entry->leased);
        c->shard_counts[db->entry->shard]--;
    }
}

void catalog_reindex(struct node *n, struct database *db)
{
    struct catalog_index *c = n->catalog;
    const struct uuid *uuid = db->m != NULL                ? &db->m->uuid
                              : uuid_is_none(&db->follows) ? &db->proposed
                                                           : &db->follows;

    hash_table_put(&c->by_name, &db->entry->by_name, hash_text(db->name));
    if (uuid_is_none(uuid)) {
        hash_table_remove(&c->by_uuid, &db->entry->by_uuid);
    } else {
        hash_table_put(&c->by_uuid, &db->entry->by_uuid, hash_uuid(uuid));
    }
    leave_shard(c, db);
    db->entry->shard = db->group;
    list_push(&c->shards[db->group], &db->entry->in_shard);
    c->shard_counts[db->group]++;
    catalog_note_change(n, db);
    catalog_note_lease(n, db);
}

void catalog_note_lease(struct node *n, struct database *db)
{
    if (!db->lease.held && (!db->lease.returned || slot_is_free(db))) {
        list_remove(&db->entry->leased);
    } else if (list_empty(&db->entry->leased)) {
        list_push(&n->catalog->leased[db->entry->shard], &db->entry->leased);
    }
}

void catalog_add(struct node *n, struct database *db)
{
    ASSERT(!db->entry->listed);
    ASSERT(catalog_find(n, db->name) == NULL);
    list_init(&db->entry->in_shard);
    list_init(&db->entry->leased);
    list_init(&db->entry->active);
    list_init(&db->wal.queue_link);
    list_push(&n->catalog->unchecked, &db->entry->unchecked);
    list_push(&n->databases, &db->link);
    totals_enter(&n->catalog->totals, &db->entry->totals);
    db->entry->listed = true;
    n->catalog->count++;
    hash_table_put(&n->catalog->by_path, &db->entry->by_path,
                   hash_text(db->path));
    catalog_reindex(n, db);
    catalog_activate(n, db);
}

void catalog_set_path(struct node *n, struct database *db, const char *path)
{
    size_t bytes = strlen(path) + 1;

    db->path = memcpy(must_grow(db->path, bytes), path, bytes);
    if (db->entry->listed) {
        hash_table_put(&n->catalog->by_path, &db->entry->by_path,
                       hash_text(path));
        catalog_note_change(n, db);
    }
}

void catalog_remove(struct node *n, struct database *db)
{
    struct catalog_index *c = n->catalog;

    ASSERT(db->entry->listed && c->count > 0);
    for (unsigned i = 0; i < CURSORS; i++) {
        if (c->cursors[i] == &db->link) {
            c->cursors[i] = db->link.next;
        }
    }
    list_remove(&db->link);
    leave_shard(c, db);
    list_remove(&db->entry->active);
    list_remove(&db->entry->unchecked);
    list_remove(&db->wal.queue_link);
    totals_leave(&c->totals, &db->entry->totals);
    hash_table_remove(&c->by_inode, &db->entry->by_inode);
    hash_table_remove(&c->by_name, &db->entry->by_name);
    hash_table_remove(&c->by_path, &db->entry->by_path);
    hash_table_remove(&c->by_uuid, &db->entry->by_uuid);
    deadlines_cancel(&n->wake_times, &db->entry->timer);
    db->entry->listed = false;
    c->count--;
}

/* ---- lookups ------------------------------------------------------------- */

struct database *catalog_find(const struct node *n, const char *name)
{
    for_each_hashed (l, &n->catalog->by_name, hash_text(name)) {
        struct database *db = CATALOG_DB(l, by_name);
        if (strcmp(db->name, name) == 0) {
            return db;
        }
    }
    return NULL;
}

struct database *catalog_find_path(const struct node *n, const char *path)
{
    for_each_hashed (l, &n->catalog->by_path, hash_text(path)) {
        struct database *db = CATALOG_DB(l, by_path);
        if (strcmp(db->path, path) == 0) {
            return db;
        }
    }
    return NULL;
}

struct database *catalog_find_uuid(const struct node *n,
                                   const struct uuid *uuid)
{
    for_each_hashed (l, &n->catalog->by_uuid, hash_uuid(uuid)) {
        struct database *db = CATALOG_DB(l, by_uuid);
        if (db->m != NULL && uuid_equal(&db->m->uuid, uuid)) {
            return db;
        }
    }
    return NULL;
}

struct database *catalog_find_follower(const struct node *n,
                                       const struct uuid *uuid)
{
    for_each_hashed (l, &n->catalog->by_uuid, hash_uuid(uuid)) {
        struct database *db = CATALOG_DB(l, by_uuid);
        if (db->m == NULL && (uuid_equal(&db->follows, uuid) ||
                              database_has_proposed(db, uuid))) {
            return db;
        }
    }
    return NULL;
}

bool catalog_is_awaited(const struct node *n, const struct uuid *uuid)
{
    for_each_hashed (l, &n->catalog->by_uuid, hash_uuid(uuid)) {
        struct database *db = CATALOG_DB(l, by_uuid);
        if (!database_is_of_directory(db) &&
            (db->m == NULL ||
             memcmp(db->m->uuid.b, uuid->b, UUID_STEM_BYTES) == 0)) {
            return true;
        }
    }
    return catalog_find_uuid(n, uuid) != NULL;
}

/* Missing files have the inode 0, and would all share one chain. */
void catalog_set_inode(struct node *n, struct database *db, uint64_t inode)
{
    if (inode == 0) {
        hash_table_remove(&n->catalog->by_inode, &db->entry->by_inode);
        return;
    }
    hash_table_put(&n->catalog->by_inode, &db->entry->by_inode,
                   hash_bytes(&inode, sizeof inode));
}

struct database *catalog_find_inode(const struct node *n, uint64_t device,
                                    uint64_t inode)
{
    for_each_hashed (l, &n->catalog->by_inode,
                     hash_bytes(&inode, sizeof inode)) {
        struct database *db = CATALOG_DB(l, by_inode);
        struct stat st;
        if (lstat(db->path, &st) == 0 && inode_is(&st, device, inode)) {
            return db;
        }
    }
    return NULL;
}

const struct catalog_drop *catalog_find_drop(const struct node *n,
                                             const struct uuid *id)
{
    const struct catalog_drop *drop = NULL;

    for (unsigned i = 0; drop == NULL && i < n->options->shards; i++) {
        drop = machine_find_drop(&n->group[i].machine, id);
    }
    return drop;
}

/* All shards count, because adding shards changes the shard of a name. */
bool catalog_has_release(const struct node *n, const char *name)
{
    unsigned first = name != NULL ? catalog_bucket(name) : 0;
    unsigned end = name != NULL ? first + 1 : CATALOG_BUCKETS;

    for (unsigned i = 0; i < n->options->shards; i++) {
        for (unsigned bucket = first; bucket < end; bucket++) {
            if (n->group[i].machine.catalog.releases[bucket] != 0) {
                return true;
            }
        }
    }
    return false;
}

struct shard_match shard_search(const struct node *n, const struct uuid *id,
                                const char *name)
{
    struct shard_match best = {0};

    for (unsigned i = 0; i < n->options->shards; i++) {
        struct group_state *g = &n->group[i];
        struct machine_db *m = id != NULL ? machine_find_uuid(&g->machine, id)
                                          : machine_find(&g->machine, name);

        if (m != NULL && shard_state_is_newer(m, best.m)) {
            best = (struct shard_match){g, m, false};
        } else if (m != NULL) {
            best.is_tied |= !shard_state_is_newer(best.m, m);
        }
    }
    return best;
}

struct machine_db *catalog_lookup(const struct node *n, const char *name)
{
    return shard_search(n, NULL, name).m;
}

struct group_state *catalog_group(const struct node *n, const char *name)
{
    return shard_search(n, NULL, name).shard;
}

int catalog_report_unknown(const struct node *n, const char *holder,
                           const char *name, char *why, size_t size)
{
    if (!n->group[placement_group(name, n->options->shards)].caught_up) {
        snprintf(
            why, size,
            "this node cannot tell yet whether database %s exists, because it "
            "has not caught up since its start. Try again, or ask another node",
            name);
        return ERR_BUSY;
    }
    snprintf(why, size, "%s has no database %s. marmot list shows the names",
             holder, name);
    return ERR_NOT_FOUND;
}

/* ---- cursors ------------------------------------------------------------- */

struct database *catalog_peek(struct node *n, enum catalog_cursor cursor)
{
    struct list **at = &n->catalog->cursors[cursor];

    if (*at == &n->databases) {
        *at = n->databases.next;
    }
    return *at == &n->databases ? NULL : LIST_ENTRY(*at, struct database, link);
}

struct database *catalog_next(struct node *n, enum catalog_cursor cursor)
{
    struct database *db = catalog_peek(n, cursor);

    if (db != NULL) {
        n->catalog->cursors[cursor] = db->link.next;
    }
    return db;
}
