/* Why parts of other tokens may be dropped when a transaction is accepted: a
 * part is only of use to a transaction whose base is the current position, and
 * acceptance moves the position. Their own ENTRY_TXN, if it still comes, is a
 * conflict with or without them. */
#include "replication/fsm/state_machine.h"

#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "replication/fsm/registry.h"
#include "replication/fsm/state_machine_internal.h"
#include "wire/features.h"
#include "wire/page.h"
#include "wire/provisional.h"

void machine_init(struct machine *m, const struct machine_events *events)
{
    memset(m, 0, sizeof *m);
    list_init(&m->dbs);
    m->events = events;
}

void machine_drop_parts(struct list *parts)
{
    struct list *l;

    while ((l = list_pop(parts)) != NULL) {
        struct machine_part *part = LIST_ENTRY(l, struct machine_part, link);
        piece_drop(part->entry);
        free(part);
    }
}

void machine_close(struct machine *m)
{
    struct list *l;

    while ((l = list_pop(&m->dbs)) != NULL) {
        struct machine_db *db = LIST_ENTRY(l, struct machine_db, link);
        machine_drop_parts(&db->parts);
        free(db);
    }
    free(m->former_names);
    follower_tokens_close(&m->tokens);
    role_moves_close(&m->role_moves);
    name_reservations_close(&m->name_reservations);
    hash_table_close(&m->by_name);
    hash_table_close(&m->by_path);
    hash_table_close(&m->by_uuid);
}

/* The newest: while a snapshot is taken over, one that it does not have may
 * still be there beside the one that has its name now. */
struct machine_db *machine_find(struct machine *m, const char *name)
{
    for_each_hashed (l, &m->by_name, hash_text(name)) {
        struct machine_db *db = LIST_ENTRY(l, struct machine_db, by_name);
        if (strcmp(db->name, name) == 0) {
            return db;
        }
    }
    return NULL;
}

void machine_set_path(struct machine *m, struct machine_db *db,
                      const char *path)
{
    if (path[0] != '\0') {
        memcpy(db->path, path, strlen(path) + 1);
        hash_table_put(&m->by_path, &db->by_path, hash_text(path));
    }
}

struct machine_db *machine_find_path(struct machine *m, const char *path)
{
    for_each_hashed (l, &m->by_path, hash_text(path)) {
        struct machine_db *db = LIST_ENTRY(l, struct machine_db, by_path);
        if (strcmp(db->path, path) == 0) {
            return db;
        }
    }
    return NULL;
}

static struct machine_db *find_prefix(struct machine *m, const struct uuid *u,
                                      size_t len)
{
    for_each_hashed (l, &m->by_uuid, hash_bytes(u->b, UUID_STEM_BYTES)) {
        struct machine_db *db = LIST_ENTRY(l, struct machine_db, by_uuid);
        if (memcmp(db->uuid.b, u->b, len) == 0) {
            return db;
        }
    }
    return NULL;
}

struct machine_db *machine_find_uuid(struct machine *m, const struct uuid *u)
{
    return find_prefix(m, u, sizeof u->b);
}

struct machine_db *machine_find_stem(struct machine *m, const struct uuid *u)
{
    return find_prefix(m, u, UUID_STEM_BYTES);
}

bool machine_holds(const struct machine_db *db, uint64_t node)
{
    for (unsigned i = 0; i < db->n_holders; i++) {
        if (db->holders[i] == node) {
            return true;
        }
    }
    return false;
}

bool machine_only_importer_holds(const struct machine_db *db)
{
    return !db->born_empty && db->position.txid == 0 && db->n_holders == 1 &&
           db->holders[0] == db->enrolled_by;
}

bool machine_token(const struct machine_db *db, uint64_t txid,
                   struct token *token, uint64_t *hash)
{
    unsigned at = (unsigned)(txid % TOKEN_RING);

    if (txid == 0 || db->ring[at].txid != txid) {
        return false;
    }
    *token = db->ring[at].token;
    *hash = db->ring[at].hash;
    return true;
}

void machine_apply_cluster(struct machine *m, const struct entry_cluster *e)
{
    if (uuid_is_none(&m->cluster)) {
        m->cluster = e->cluster; /* the first one counts */
        m->shards = e->shards;
    }
    m->events->cluster(m->events->data, e);
}

static void apply_members(struct machine *m, const struct entry_members *e)
{
    bool changed = registry_apply(&m->registry, e, m->shards);

    /* Entries from before that feature must have the effect that they had. */
    if ((m->features & FEATURE_VACANCIES) == 0) {
        m->registry.vacancies = 0;
    }
    if (changed) {
        m->events->members(m->events->data);
    } else {
        m->ignored++;
    }
}

void machine_set_name(struct machine *m, struct machine_db *db,
                      const char *name)
{
    memcpy(db->name, name, strnlen(name, DB_NAME_MAX) + 1);
    hash_table_put(&m->by_name, &db->by_name, hash_text(db->name));
    machine_forget_former_name(m, name);
}

struct machine_db *machine_new_db(struct machine *m, const struct uuid *uuid)
{
    struct machine_db *db = calloc(1, sizeof *db);

    if (db == NULL) {
        out_of_memory(sizeof *db);
    }
    list_init(&db->parts);
    list_push(&m->dbs, &db->link);
    m->n_dbs++;
    db->uuid = *uuid;
    hash_table_put(&m->by_uuid, &db->by_uuid,
                   hash_bytes(uuid->b, UUID_STEM_BYTES));
    return db;
}

void machine_add_holder(struct machine_db *db, uint64_t node)
{
    if (!machine_holds(db, node) && db->n_holders < NODES_MAX) {
        db->holders[db->n_holders++] = node;
    }
}

/* Accepted iff the name is unknown: the first node to enrol it wins. */
void machine_enroll(struct machine *m, const struct entry_enroll *e,
                    const char *path)
{
    struct machine_db *db;
    uint64_t reserved;

    if (!machine_is_home(m, e->name) || machine_find(m, e->name) != NULL ||
        machine_find_uuid(m, &e->db) != NULL ||
        m->n_dbs == GROUP_DATABASES_MAX) {
        m->ignored++;
        return;
    }
    reserved = machine_take_reserved_tenure(m, e->name);
    machine_forget_drop(m, &e->db);
    db = machine_new_db(m, &e->db);
    db->tenure = reserved != TENURE_NONE && e->pages > 0
                     ? reserved
                     : machine_new_tenure(m, &e->db, m->group, 0);
    machine_set_name(m, db, e->name);
    db->page_size = e->page_size;
    db->pages = e->pages;
    db->checksum = e->checksum;
    db->enrolled_by = e->node;
    db->born_empty = e->pages == 0;
    db->access = e->access;
    machine_set_path(m, db, path);
    machine_add_holder(db, e->node);
    m->events->enrolled(m->events->data, db);
}

static void remove_holder(struct machine_db *db, uint64_t node)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < db->n_holders; i++) {
        if (db->holders[i] != node) {
            db->holders[kept++] = db->holders[i];
        }
    }
    db->n_holders = kept;
}

/* A repeated or late ENTRY_REPLACE_HOLDER removes no holder needlessly. */
static void apply_holds(struct machine *m, const struct entry_holds *e)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);

    if (db == NULL) {
        m->ignored++;
        return;
    }
    if (e->former != 0 && db->n_holders == NODES_MAX &&
        !machine_holds(db, e->node)) {
        remove_holder(db, e->former);
    }
    machine_add_holder(db, e->node);
    m->events->holds(m->events->data, db, e->node);
}

void machine_forget(struct machine *m, struct machine_db *db)
{
    machine_drop_parts(&db->parts);
    list_remove(&db->link);
    m->n_dbs--;
    hash_table_remove(&m->by_name, &db->by_name);
    hash_table_remove(&m->by_path, &db->by_path);
    hash_table_remove(&m->by_uuid, &db->by_uuid);
    free(db);
}

static void apply_drop(struct machine *m, const struct entry_holds *e)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);

    /* What is frozen may be adopted elsewhere at any time. */
    if (db == NULL || db->frozen) {
        m->ignored++;
    } else {
        db->made_anew = (e->node & DROP_MADE_ANEW) != 0;
        machine_drop_db(m, db);
    }
}

/* Idempotent by (token, number): a part that is there is not staged again. */
static void apply_part(struct machine *m, const struct entry_txn *e,
                       struct piece entry)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);
    struct machine_part *part;

    if (db == NULL || db->frozen || e->number >= TXN_PARTS_MAX ||
        !position_equal(&e->base, &db->position)) {
        m->ignored++;
        return;
    }
    db->parts_seen++;
    for (struct list *l = db->parts.next; l != &db->parts; l = l->next) {
        part = LIST_ENTRY(l, struct machine_part, link);
        if (token_equal(&part->token, &e->token) && part->number == e->number) {
            return;
        }
    }
    part = malloc(sizeof *part);
    if (part == NULL) {
        out_of_memory(sizeof *part);
    }
    part->token = e->token;
    part->number = e->number;
    part->pages = e->pages.count;
    part->written = e->pages.written;
    part->page_size = e->pages.page_size;
    part->entry = piece_keep(entry);
    list_push(&db->parts, &part->link);
}

/* Move the parts of `token` in the order of their numbers to `out`; false if
 * not all of 0..count-1 are there (then nothing moves). */
static bool take_parts(struct machine_db *db, const struct token *token,
                       uint32_t count, struct list *out)
{
    struct machine_part **by_number;
    struct list *l, *next;
    uint32_t found = 0;

    list_init(out);
    if (count == 0) {
        return true;
    }
    by_number = calloc(count, sizeof *by_number);
    if (by_number == NULL) {
        out_of_memory(count * sizeof *by_number);
    }
    for (l = db->parts.next; l != &db->parts; l = next) {
        struct machine_part *part = LIST_ENTRY(l, struct machine_part, link);
        next = l->next;
        if (token_equal(&part->token, token) && part->number < count) {
            by_number[part->number] = part;
            found++;
        }
    }
    for (uint32_t i = 0; found == count && i < count; i++) {
        list_remove(&by_number[i]->link);
        list_push(out, &by_number[i]->link);
    }
    free(by_number);
    return found == count;
}

/* Do all pages have one size, and does that of the database follow from them?
 * Every node keeps memory for it. */
static bool size_valid(const struct machine_db *db, const struct entry_txn *e,
                       const struct list *parts)
{
    uint64_t pages = (uint64_t)e->pages.count + e->large.pages;

    for (const struct list *l = parts->next; l != parts; l = l->next) {
        const struct machine_part *part =
            LIST_ENTRY(l, struct machine_part, link);
        if (part->page_size != e->pages.page_size) {
            return false;
        }
        pages += part->pages;
    }
    return page_growth_valid(db->pages, pages, e->db_pages);
}

static enum machine_verdict verdict_on(const struct machine_db *db,
                                       const struct entry_txn *e)
{
    uint64_t txid = e->base.txid + 1;

    if (txid > db->position.txid) {
        return VERDICT_CONFLICT; /* same txid, another hash */
    }
    if (txid + TOKEN_RING <= db->position.txid) {
        return VERDICT_FORGOTTEN;
    }
    return token_equal(&db->ring[txid % TOKEN_RING].token, &e->token)
               ? VERDICT_REPEATED
               : VERDICT_CONFLICT;
}

static void accept_txn(struct machine *m, struct machine_db *db,
                       const struct entry_txn *e, struct piece entry,
                       struct list *parts)
{
    struct machine_accept accept = {.txn = e, .entry = entry, .parts = parts};

    accept.position = db->position =
        position_next(&e->base, &e->token, e->db_pages, e->checksum);
    db->page_size = e->pages.page_size;
    db->pages = e->db_pages;
    db->checksum = e->checksum;
    db->ring[db->position.txid % TOKEN_RING].txid = db->position.txid;
    db->ring[db->position.txid % TOKEN_RING].hash = db->position.hash;
    db->ring[db->position.txid % TOKEN_RING].token = e->token;
    machine_drop_parts(&db->parts);
    m->events->accepted(m->events->data, db, &accept);
    machine_drop_parts(parts);
}

/* The first transaction makes a database, so that an empty one does not move it
 * from its beginning. It is meant for the parts that wait there (fence.c). */
static bool is_nothing(const struct machine_db *db, const struct entry_txn *e)
{
    return db->page_size == 0 && e->pages.count == 0 && e->parts == 0 &&
           e->large.parts == 0;
}

static void apply_txn(struct machine *m, const struct entry_txn *e,
                      uint64_t stamp, struct piece entry)
{
    struct machine_db *db = machine_find_uuid(m, &e->db);
    enum machine_verdict verdict;
    struct list parts;

    if (db == NULL || e->parts > TXN_PARTS_MAX) {
        m->ignored++;
        return;
    }
    if (position_equal(&e->base, &db->position) && db->frozen) {
        verdict = VERDICT_FROZEN;
    } else if (position_equal(&e->base, &db->position) && is_nothing(db, e)) {
        machine_drop_parts(&db->parts);
        verdict = VERDICT_CONFLICT;
    } else if (!position_equal(&e->base, &db->position) ||
               (db->page_size != 0 && db->page_size != e->pages.page_size)) {
        verdict = verdict_on(db, e);
    } else if (machine_is_stale(m, stamp)) {
        verdict = VERDICT_STALE;
    } else if (!take_parts(db, &e->token, e->parts, &parts)) {
        verdict = VERDICT_INCOMPLETE;
    } else if (!size_valid(db, e, &parts)) {
        machine_drop_parts(&parts);
        verdict = VERDICT_CONFLICT;
    } else {
        accept_txn(m, db, e, entry, &parts);
        return;
    }
    m->events->decided(m->events->data, db, &e->token, verdict);
}

static void apply_epoch(struct machine *m, const struct entry_epoch *e)
{
    uint64_t next = m->epoch != 0 ? m->epoch + 1 : EPOCH_FIRST;

    m->epoch = e->least > next ? e->least : next;
    if (m->events->epoch_raised != NULL) {
        m->events->epoch_raised(m->events->data, &e->id);
    }
}

/* Once a shard has seen an ENTRY_CHANGE, all members can send one, and a late
 * entry of the unconditional kinds must not bypass its checks. */
static bool is_superseded(const struct machine *m, const struct entry *e)
{
    return m->catalog.active &&
           (e->kind == ENTRY_ENROLL || e->kind == ENTRY_DROP);
}

static void dispatch(struct machine *m, const struct entry *e,
                     struct piece entry)
{
    switch (e->kind) {
    case ENTRY_CLUSTER:
        machine_apply_cluster(m, &e->cluster);
        break;
    case ENTRY_ENROLL:
        machine_enroll(m, &e->enroll, "");
        break;
    case ENTRY_HOLDS:
    case ENTRY_REPLACE_HOLDER:
        apply_holds(m, &e->holds);
        break;
    case ENTRY_PART:
        apply_part(m, &e->txn, entry);
        break;
    case ENTRY_TXN:
        apply_txn(m, &e->txn, e->stamp, entry);
        break;
    case ENTRY_DROP:
        apply_drop(m, &e->holds);
        break;
    case ENTRY_MEMBERS:
        apply_members(m, &e->members);
        break;
    case ENTRY_MOVE:
        machine_move(m, &e->move);
        break;
    case ENTRY_HELD:
        machine_held(m, &e->move);
        break;
    case ENTRY_ADOPT:
        machine_adopt(m, &e->move);
        break;
    case ENTRY_MOVED:
        machine_moved(m, &e->move);
        break;
    case ENTRY_SHARDS:
        machine_shards(m, &e->shards);
        break;
    case ENTRY_CHANGE:
        machine_change(m, &e->change);
        break;
    case ENTRY_SINGLETON:
        machine_singleton(m, &e->singleton);
        break;
    case ENTRY_EPOCH:
        apply_epoch(m, &e->epoch);
        break;
    case ENTRY_FOLLOWER_TOKEN:
        follower_tokens_apply(&m->tokens, &e->follower_token);
        break;
    case ENTRY_ROLE_MOVE:
        role_moves_add(&m->role_moves, &e->role_move);
        break;
    case ENTRY_NAME_RESERVATION:
        name_reservations_apply(&m->name_reservations, &e->name_reservation);
        break;
    case ENTRY_FEATURES:
        m->features |= e->features;
        break;
    }
}

int machine_apply(struct machine *m, struct piece entry)
{
    struct entry e;
    int rv = entry_decode(entry.bytes, entry.len, &e);

    if (rv == ERR_VERSION) {
        return rv;
    }
    if (rv != 0 || is_superseded(m, &e) ||
        (e.kind == ENTRY_CHANGE && machine_is_stale(m, e.stamp))) {
        m->ignored++;
        return 0;
    }
    dispatch(m, &e, entry);
    return 0;
}
