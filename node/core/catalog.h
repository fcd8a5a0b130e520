/* The databases that this node hosts, and the indexes over them.
 *
 * A node may host DATABASES_MAX databases, so an event, a tick or a request
 * must not use for_each_database. Use a lookup, the list of one shard, the list
 * of active databases (activity.h) or a cursor. */
#ifndef NODE_CORE_CATALOG_H
#define NODE_CORE_CATALOG_H

#include "node/core/catalog_index.h"
#include "node/core/group_state.h"
#include "node/node.h"
#include "replication/database.h"

void catalog_init(struct node *n);
/* Frees the indexes, but not the databases. */
void catalog_close(struct node *n);

void catalog_add(struct node *n, struct database *db);
/* Sets the path, before or after the database is added. */
void catalog_set_path(struct node *n, struct database *db, const char *path);
/* Also cancels the timer of `db`. */
void catalog_remove(struct node *n, struct database *db);
/* Call this after the name, the shard or the uuid of `db` has changed. */
void catalog_reindex(struct node *n, struct database *db);
/* Lists `db` for for_each_leased while this node holds its lease, or has
 * returned it ahead of a commit. Call this after a grant and after each step.
 */
void catalog_note_lease(struct node *n, struct database *db);
/* Records the inode that was last seen at the path of `db`. */
void catalog_set_inode(struct node *n, struct database *db, uint64_t inode);

static inline unsigned catalog_count(const struct node *n)
{
    return n->catalog->count;
}

/* The lookups return NULL if this node hosts no such database. */
struct database *catalog_find(const struct node *n, const char *name);
/* `path` must be resolved, as the path of a database is. */
struct database *catalog_find_path(const struct node *n, const char *path);
/* Finds only a database that a shard knows, whichever shard that is. */
struct database *catalog_find_uuid(const struct node *n,
                                   const struct uuid *uuid);
/* Finds a database that no shard knows yet, by the uuid in its member file. */
struct database *catalog_find_follower(const struct node *n,
                                       const struct uuid *uuid);
/* Returns true if the database has a path here, or is about to inherit one. */
bool catalog_is_awaited(const struct node *n, const struct uuid *uuid);
/* Finds the database whose path names this file now. */
struct database *catalog_find_inode(const struct node *n, uint64_t device,
                                    uint64_t inode);

struct shard_match {
    struct group_state *shard; /* NULL if no shard has the database. */
    struct machine_db *m;
    bool is_tied; /* A shard with a higher number has an equally new state. */
};

/* A database's transactions form one chain across shards, so the higher txid is
 * newer. At one txid, a move freezes the older state. `than` may be NULL. */
static inline bool shard_state_is_newer(const struct machine_db *m,
                                        const struct machine_db *than)
{
    return than == NULL || m->position.txid > than->position.txid ||
           (m->position.txid == than->position.txid && than->frozen &&
            !m->frozen);
}

/* Finds the newest state of `id`, or of `name` if `id` is NULL. Each log is
 * read separately, so several shards can have a database that moves. */
struct shard_match shard_search(const struct node *n, const struct uuid *id,
                                const char *name);
/* Returns the shard that knows this name, or NULL. */
struct group_state *catalog_group(const struct node *n, const char *name);
/* Returns the cluster's database of this name, or NULL. */
struct machine_db *catalog_lookup(const struct node *n, const char *name);
/* Explains in `why` that `holder`, such as "this node", lacks the name. Returns
 * ERR_NOT_FOUND, or ERR_BUSY if the node has not read the name's shard yet. */
int catalog_report_unknown(const struct node *n, const char *holder,
                           const char *name, char *why, size_t size);
/* Returns true if `name`, or with NULL any name, may have been released. */
bool catalog_has_release(const struct node *n, const char *name);

/* Returns the drop that the path of `id` has had last, if a shard knows it. */
const struct catalog_drop *catalog_find_drop(const struct node *n,
                                             const struct uuid *id);

/* Returns true if `id` comes from this node's proposal to enroll the file. */
static inline bool database_has_proposed(const struct database *db,
                                         const struct uuid *id)
{
    return !uuid_is_none(&db->proposed) &&
           memcmp(db->proposed.b, id->b, UUID_STEM_BYTES) == 0;
}

/* Returns true if db->proposed is only the stem of a deleted database. */
static inline bool database_awaits_successor(const struct database *db)
{
    struct uuid tail = db->proposed;

    memset(tail.b, 0, UUID_STEM_BYTES);
    return !uuid_is_none(&db->proposed) && uuid_is_none(&tail);
}

/* Cursors go round all databases. catalog_peek returns the database that
 * catalog_next will return and pass. Both return NULL if there is none. */
struct database *catalog_peek(struct node *n, enum catalog_cursor cursor);
struct database *catalog_next(struct node *n, enum catalog_cursor cursor);

/* Puts `db` on the list of active databases without waking it. */
static inline void catalog_activate(struct node *n, struct database *db)
{
    if (list_empty(&db->entry->active)) {
        list_push(&n->catalog->active, &db->entry->active);
    }
}

/* Call this when the status of a database that may be idle has changed. */
static inline void catalog_note_change(struct node *n, struct database *db)
{
    totals_note_change(&n->catalog->totals, &db->entry->totals);
}

static inline struct database *database_after(const struct node *n,
                                              const struct list *link)
{
    return link->next == &n->databases
               ? NULL
               : LIST_ENTRY(link->next, struct database, link);
}

/* The loops declare `db`, which must stay in the list during its iteration.
 * NOLINTBEGIN(bugprone-macro-parentheses) */
#define CATALOG_AFTER(head, link, member) \
    ((link)->next == (head) ? NULL : CATALOG_DB((link)->next, member))
#define CATALOG_LOOP(db, head, member)                                        \
    for (struct database *db = CATALOG_AFTER(head, head, member); db != NULL; \
         db = CATALOG_AFTER(head, &db->entry->member, member))

/* This one is for the start, the stop and listings. */
#define for_each_database(db, n)                                               \
    for (struct database *db = database_after(n, &(n)->databases); db != NULL; \
         db = database_after(n, &db->link))
#define for_each_in_shard(db, n, shard) \
    CATALOG_LOOP(db, &(n)->catalog->shards[shard], in_shard)
#define for_each_leased(db, n, shard) \
    CATALOG_LOOP(db, &(n)->catalog->leased[shard], leased)
#define for_each_active(db, n) CATALOG_LOOP(db, &(n)->catalog->active, active)
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
