/* Only the state machine can tell which entries a shard accepts, so a temporary
 * one replays the log. */
#include "node/copy/known_positions.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/core/unattached.h"
#include "replication/copy/file_position.h"
#include "replication/fsm/silent_events.h"

struct known_position {
    struct list link;
    struct db_version version;
    struct token token; /* The transaction that led here, or zero. */
};

/* The positions of one database, in the order of the log. */
struct known_database {
    struct list link; /* It is in the shard's known_positions. */
    struct hash_link by_uuid;
    struct uuid db;
    struct list positions;
};

/* Returns the first position if `f` is NULL. `k` may be NULL too. */
static const struct known_position *position_after(
    const struct known_database *k, const struct known_position *f)
{
    const struct list *next;

    if (k == NULL) {
        return NULL;
    }
    next = f != NULL ? f->link.next : k->positions.next;
    return next == &k->positions
               ? NULL
               : LIST_ENTRY(next, struct known_position, link);
}

static struct known_database *find(const struct group_state *g,
                                   const struct uuid *db)
{
    for_each_hashed (l, &g->known_by_uuid, hash_bytes(db->b, sizeof db->b)) {
        struct known_database *k =
            LIST_ENTRY(l, struct known_database, by_uuid);
        if (uuid_equal(&k->db, db)) {
            return k;
        }
    }
    return NULL;
}

static struct known_database *find_or_add(struct group_state *g,
                                          const struct uuid *db)
{
    struct known_database *k = find(g, db);

    if (k == NULL) {
        k = must_alloc(sizeof *k);
        k->db = *db;
        list_init(&k->positions);
        list_push(&g->known_positions, &k->link);
        hash_table_put(&g->known_by_uuid, &k->by_uuid,
                       hash_bytes(db->b, sizeof db->b));
    }
    return k;
}

static void add_position(struct known_database *k, const struct machine_db *m,
                         const struct token *token)
{
    struct known_position *f = must_alloc(sizeof *f);

    f->version = (struct db_version){m->position, m->checksum, m->pages};
    f->token = *token;
    list_init(&f->link);
    list_push(&k->positions, &f->link);
}

static void free_positions(struct known_database *k)
{
    struct list *l;

    while ((l = list_pop(&k->positions)) != NULL) {
        free(LIST_ENTRY(l, struct known_position, link));
    }
}

/* ---- replaying a log ----------------------------------------------------- */

/* Records all databases in `all`, or else one database in `only`. */
struct replay {
    struct group_state *all;
    struct known_database *only;
    struct machine_events events;
    struct machine machine;
};

static void record(const struct replay *r, const struct machine_db *m,
                   const struct token *token)
{
    if (r->all != NULL) {
        add_position(find_or_add(r->all, &m->uuid), m, token);
    } else if (uuid_equal(&m->uuid, &r->only->db)) {
        add_position(r->only, m, token);
    }
}

static void on_arrived(void *data, struct machine_db *m)
{
    record(data, m, &(struct token){0});
}

static void on_accepted(void *data, struct machine_db *m,
                        const struct machine_accept *a)
{
    record(data, m, &a->txn->token);
}

/* Errors are ignored here, because the real state machine reports them. */
static void replay_begin(struct replay *r, unsigned group,
                         struct piece snapshot)
{
    r->events = machine_silent_events(r);
    r->events.enrolled = r->events.adopted = on_arrived;
    r->events.accepted = on_accepted;
    machine_init(&r->machine, &r->events);
    r->machine.group = group;
    if (snapshot.len > 0) {
        (void)machine_restore(&r->machine, snapshot.bytes, snapshot.len);
    }
}

static void replay_entry(void *data, struct piece entry)
{
    struct replay *r = data;

    (void)machine_apply(&r->machine, entry);
}

void known_positions_load(struct group_state *g, struct piece snapshot,
                          const struct piece *entries, size_t count)
{
    struct replay r = {.all = g};

    replay_begin(&r, g->group, snapshot);
    for (size_t i = 0; i < count; i++) {
        replay_entry(&r, entries[i]);
    }
    machine_close(&r.machine);
}

void known_positions_accepted(struct group_state *g, const struct machine_db *m,
                              const struct token *token)
{
    const struct database *db =
        g->caught_up ? NULL : catalog_find_uuid(g->node, &m->uuid);

    if (db != NULL && !db->copy.located) {
        add_position(find_or_add(g, &m->uuid), m, token);
    }
}

/* ---- placing a file ------------------------------------------------------ */

/* The importer has the content before the shard accepts it, so its file does
 * not prove that the import was committed. The same holds for a later entry
 * that leaves the content unchanged. */
static bool is_unconfirmed_import(const struct database *db,
                                  const struct known_position *f)
{
    struct token token;
    uint64_t hash;

    return token_of_order(&f->token, db->env->node_id, f->token.start) &&
           !machine_token(db->m, f->version.position.txid, &token, &hash);
}

/* The first match counts, because a later entry that leaves the pages unchanged
 * may never have been committed. */
static void place(const struct known_database *k, struct database *db)
{
    const struct known_position *f = NULL;

    while ((f = position_after(k, f)) != NULL) {
        const struct db_version *v = &f->version;

        /* Once the log is read, an entry beyond its end was never committed. */
        if (db->caught_up && !db->m->frozen &&
            v->position.txid > db->m->position.txid) {
            continue;
        }
        if (is_unconfirmed_import(db, f) && db->checksum.sum == v->checksum) {
            return;
        }
        if (file_position_claim(db, &v->position, v->checksum, v->pages)) {
            return;
        }
    }
}

void known_positions_place(struct group_state *g, struct database *db)
{
    if (!db->copy.located && db->copy.scanned && db->m != NULL &&
        !copy_is_importing(&db->copy)) {
        place(find(g, &db->m->uuid), db);
    }
}

bool known_positions_reread(const struct node *n, struct database *db)
{
    struct known_database k = {.db = db->m->uuid};
    struct replay r = {.only = &k};

    if (n->groups == NULL) {
        return false;
    }
    list_init(&k.positions);
    replay_begin(&r, db->group, groups_last_snapshot(n->groups, db->group));
    groups_reread(n->groups, db->group, replay_entry, &r);
    machine_close(&r.machine);
    place(&k, db);
    free_positions(&k);
    return db->copy.located;
}

static bool take_if_equal(const struct database *db, struct db_version version,
                          struct db_version *out)
{
    if (db->checksum.sum != version.checksum ||
        db->checksum.pages != version.pages) {
        return false;
    }
    *out = version;
    return true;
}

bool known_positions_identify(const struct node *n, const struct database *db,
                              struct db_version *out)
{
    const struct copy *c = &db->copy;
    const struct uuid *uuid = db->m != NULL ? &db->m->uuid : &db->follows;

    if (c->located) {
        return take_if_equal(db, c->at, out);
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct known_database *k = find(&n->group[i], uuid);
        const struct known_position *f = NULL;

        while ((f = position_after(k, f)) != NULL) {
            if (take_if_equal(db, f->version, out)) {
                return true;
            }
        }
    }
    return (c->record.noted.valid &&
            take_if_equal(db, c->record.noted.version, out)) ||
           (c->record.coming.valid &&
            take_if_equal(db, c->record.coming.version, out));
}

/* ---- forgetting ---------------------------------------------------------- */

void known_positions_forget_attached(struct group_state *g)
{
    const struct list *all = &g->known_positions;

    for (struct list *l = all->next, *next; l != all; l = next) {
        struct known_database *k = LIST_ENTRY(l, struct known_database, link);
        const struct machine_db *m = machine_find_uuid(&g->machine, &k->db);

        next = l->next;
        if (m == NULL || !unattached_may_include(g->node, m)) {
            list_remove(l);
            hash_table_remove(&g->known_by_uuid, &k->by_uuid);
            free_positions(k);
            free(k);
        }
    }
}

void known_positions_forget(struct group_state *g)
{
    struct list *l;

    while ((l = list_pop(&g->known_positions)) != NULL) {
        struct known_database *k = LIST_ENTRY(l, struct known_database, link);
        free_positions(k);
        free(k);
    }
    hash_table_close(&g->known_by_uuid);
}
