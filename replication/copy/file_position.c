/* Where does the local file stand in the log? And what if it does not?
 *
 * Every accepted transaction carries the checksum of the whole database after
 * it, and so does the snapshot before which the log was forgotten. The log is
 * read from there after every start of the node, so the last place where that
 * checksum equals the local file's is where the file stands; equal checksums
 * mean equal pages, so it does not matter if there are several such places: the
 * last one leaves the least to do. The exception is a node with -changes: it
 * prefers the last place whose events are written, because it would otherwise
 * skip the transactions that returned the file to the same state. */
#include "replication/copy/file_position.h"

#include <stdlib.h>
#include <string.h>

#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "replication/copy/copy_internal.h"

void pending_free(struct database *db, struct pending *p)
{
    for (unsigned i = 0; i < p->n_entries; i++) {
        db->copy_rw.pending_bytes -= p->entries[i].len;
        piece_drop(p->entries[i]);
    }
    free(p);
}

void pending_drop(struct database *db, uint64_t txid)
{
    struct list *l;

    while ((l = list_first(&db->copy.pending)) != NULL) {
        struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid > txid) {
            return;
        }
        list_remove(l);
        pending_free(db, p);
    }
}

void pending_abandon(struct database *db, uint64_t txid)
{
    for (const struct list *l = db->copy.pending.next; l != &db->copy.pending;
         l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid > txid) {
            break;
        }
        db->copy_rw.base =
            (struct db_version){p->position, p->checksum, p->db_pages};
    }
    pending_drop(db, txid);
}

static void keep_entry(struct database *db, struct pending *p,
                       struct piece entry)
{
    p->entries[p->n_entries++] = piece_keep(entry);
    db->copy_rw.pending_bytes += entry.len;
}

static struct pending *pending_new(unsigned entries)
{
    size_t size = sizeof(struct pending) + entries * sizeof(struct piece);
    struct pending *p = calloc(1, size);

    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

struct pending *pending_copy(struct database *db, const struct pending *p)
{
    struct pending *copy = pending_new(p->n_entries);

    *copy = *p;
    copy->n_entries = 0;
    for (unsigned i = 0; i < p->n_entries; i++) {
        keep_entry(db, copy, p->entries[i]);
    }
    return copy;
}

struct pending *pending_of_proposal(struct database *db,
                                    const struct proposal *p)
{
    struct pending *own = pending_new(p->n_entries);

    own->position = p->position;
    own->db_pages = p->db_pages;
    own->page_size = p->page_size;
    own->written = p->n_pages;
    for (uint32_t i = 0; i < p->n_entries; i++) {
        struct payload *entry = p->entries[i];
        keep_entry(db, own, (struct piece){entry, entry->bytes, entry->len});
    }
    return own;
}

void pending_add(struct database *db, const struct machine_accept *a)
{
    const struct entry_large *large = &a->txn->large;
    struct pending *p = pending_new(a->txn->parts + large->parts + 1);

    p->position = a->position;
    p->checksum = a->txn->checksum;
    p->db_pages = a->txn->db_pages;
    p->page_size = a->txn->pages.page_size;
    p->written = a->txn->pages.written;
    p->ordered = a->txn->token.sequence >= ORDER_SEQUENCE;
    for (const struct list *l = a->parts->next; l != a->parts; l = l->next) {
        const struct machine_part *part =
            LIST_ENTRY(l, struct machine_part, link);
        keep_entry(db, p, part->entry);
        p->written += part->written;
    }
    if (large->parts == 0) {
        keep_entry(db, p, a->entry);
    } else {
        p->written = large->pages;
        p->large.id =
            parts_id_of(&a->txn->db, p->position.txid, &a->txn->token);
        p->large.parts = large->parts;
        p->large.state = PENDING_EXPECTED;
        p->large.since_us = db_now(db);
    }
    list_push(&db->copy_rw.pending, &p->link);
}

void pending_set_parts(struct database *db, enum pending_parts state)
{
    struct pending *p =
        LIST_ENTRY(db->copy_rw.pending.next, struct pending, link);

    ASSERT(!list_empty(&db->copy.pending) && pending_lacks_parts(p));
    if (p->large.state != state) {
        p->large.state = state;
        p->large.since_us = db_now(db);
        db_wake(db);
    }
}

void pending_take_parts(struct database *db, const struct piece *parts)
{
    struct pending *p =
        LIST_ENTRY(db->copy_rw.pending.next, struct pending, link);

    pending_set_parts(db, PENDING_HERE);
    for (uint32_t i = 0; i < p->large.parts; i++) {
        keep_entry(db, p, parts[i]);
    }
}

bool pending_fits_loop(const struct list *pending)
{
    uint64_t bytes = 0;

    for (const struct list *l = pending->next;
         l != pending && bytes <= LOOP_PAGE_BYTES_MAX; l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        bytes += p->written * p->page_size;
    }
    return bytes <= LOOP_PAGE_BYTES_MAX;
}

void file_position_applied(struct database *db, const struct position *position,
                           uint64_t checksum, uint32_t pages)
{
    struct copy *c = &db->copy_rw;

    c->located = true;
    c->at = (struct db_version){*position, checksum, pages};
    c->watched = c->watched || (c->state == DB_READY && pages > 0);
    if (c->durable.txid > position->txid) {
        c->durable = (struct position){0}; /* An older file is in its place. */
    }
}

static bool matches(const struct database *db, uint64_t checksum,
                    uint32_t pages)
{
    return db->copy.scanned && !copy_is_importing(&db->copy) &&
           db->checksum.sum == checksum && db->checksum.pages == pages;
}

/* Returns true if the log has another transaction under the txid of `p`. */
static bool contradicts_log(const struct database *db, const struct position *p)
{
    struct token token;
    uint64_t hash;

    if (p->txid == db->m->position.txid) {
        return p->hash != db->m->position.hash;
    }
    return machine_token(db->m, p->txid, &token, &hash) && hash != p->hash;
}

bool file_position_claim(struct database *db, const struct position *position,
                         uint64_t checksum, uint32_t pages)
{
    if (!matches(db, checksum, pages) ||
        (db->m != NULL && contradicts_log(db, position))) {
        return false;
    }
    file_position_applied(db, position, checksum, pages);
    return true;
}

/* A file that was placed ahead of the log may turn out to have another history.
 * It is then scanned again, and is reported and saved like any unknown file. */
static void check_history(struct database *db)
{
    if (db->copy.located && contradicts_log(db, &db->copy.at.position)) {
        db->copy_rw.located = false;
        db->copy_rw.record.noted.valid = db->copy_rw.record.coming.valid =
            false;
        db->copy_rw.stale = db->copy.stale || db->copy.state == DB_READY;
        db_wake(db);
    }
}

static bool has_events(struct database *db, uint64_t txid)
{
    return db->env->may_show == NULL ||
           db->env->may_show(db->env->data, db, txid);
}

/* The transactions that the log no longer has may have changed nothing. No peer
 * would send the file if all of them waited for these transactions. */
static void skip_gap_without_changes(struct database *db)
{
    const struct db_version base = db->copy.base;

    if (db->copy.state != DB_READY && db->copy.state != DB_FETCHING &&
        db->copy.located && db->copy.at.position.txid < base.position.txid &&
        copy_has_gap(&db->copy, base.position.txid) &&
        has_events(db, base.position.txid)) {
        (void)file_position_claim(db, &base.position, base.checksum,
                                  base.pages);
    }
}

static void begin_at(struct database *db)
{
    const struct machine_db *m = db->m;

    check_history(db);
    db->copy_rw.base.position = m->position;
    db->copy_rw.base.checksum = m->checksum;
    db->copy_rw.base.pages = m->pages;
    if (!db->copy.located && matches(db, m->checksum, m->pages)) {
        file_position_applied(db, &m->position, m->checksum, m->pages);
    }
    skip_gap_without_changes(db);
    db_wake(db);
}

void file_position_enrolled(struct database *db, struct machine_db *m)
{
    if (db->m != NULL && db->m != m) {
        db->m->local = NULL; /* another one of the same name */
    }
    database_bind(db, db->group, m);
    m->local = db;
    db->copy_rw.located = false;
    if (db->copy.state == DB_ENROLLING) {
        copy_become(db, DB_PLACING);
    }
    copy_unblocked(db, BLOCKED_NOT_ENROLLED);
    begin_at(db);
}

void file_position_parted(struct database *db)
{
    struct copy *c = &db->copy_rw;

    database_bind(db, db->group, NULL);
    pending_drop(db, UINT64_MAX);
    c->located = false;
    c->record = (struct copy_record){0};
    c->at = c->base = (struct db_version){0};
    c->durable = (struct position){0};
    db_wake(db);
}

struct position file_position_end(const struct database *db)
{
    return !list_empty(&db->copy.pending)
               ? LIST_ENTRY(db->copy.pending.prev, struct pending, link)
                     ->position
           : db->copy.located ? db->copy.at.position
                              : db->copy.base.position;
}

/* What was read of the old group's log goes on without a gap in that of the new
 * one; or this node has not read all of it, and lacks something. */
void file_position_switched(struct database *db, struct machine_db *m)
{
    struct position end = file_position_end(db);
    bool ahead =
        db->copy.located && db->copy.at.position.txid >= m->position.txid;

    if (db->m->local == db) {
        db->m->local = NULL;
    }
    database_bind(db, db->group, m);
    m->local = db;
    check_history(db);
    if (!(ahead && db->copy.located) && !position_equal(&end, &m->position)) {
        pending_drop(db, UINT64_MAX);
        begin_at(db);
    }
    db_wake(db);
}

void file_position_jumped(struct database *db)
{
    struct position end = file_position_end(db);

    if (!list_empty(&db->copy.pending) &&
        position_equal(&end, &db->m->position)) {
        db_wake(db); /* nothing is missing */
        return;
    }
    pending_drop(db, db->m->position.txid);
    begin_at(db);
}

bool copy_has_gap(const struct copy *c, uint64_t txid)
{
    const struct list *first = list_first(&c->pending);
    const struct pending *p =
        first == NULL ? NULL : LIST_ENTRY(first, struct pending, link);

    return c->located && c->at.position.txid < txid &&
           (p == NULL || p->position.txid > c->at.position.txid + 1 ||
            p->large.state == PENDING_MISSING);
}

bool file_position_behind(const struct database *db)
{
    return db->copy.located && copy_has_gap(&db->copy, db->m->position.txid);
}

static bool place_at(struct database *db, const struct db_noted *at)
{
    return at->valid &&
           file_position_claim(db, &at->version.position, at->version.checksum,
                               at->version.pages);
}

void file_position_noted(struct database *db)
{
    if (!db->copy.located && !place_at(db, &db->copy.record.noted)) {
        place_at(db, &db->copy.record.coming);
    }
    skip_gap_without_changes(db);
}

void file_position_accepted(struct database *db, const struct machine_accept *a)
{
    bool following =
        db->copy.state == DB_READY || db->copy.state == DB_FETCHING;

    check_history(db);
    if (db->copy.located && a->position.txid <= db->copy.at.position.txid) {
        return; /* an image has brought more than we have read */
    }
    if (copy_is_importing(&db->copy) &&
        token_of_order(&a->txn->token, db->env->node_id,
                       db->copy.import.number)) {
        db->copy_rw.import.phase = IMPORT_ACCEPTED;
    }
    if (!following && matches(db, a->txn->checksum, a->txn->db_pages) &&
        (!db->copy.located || has_events(db, a->position.txid) ||
         !has_events(db, db->copy.at.position.txid))) {
        pending_drop(db, UINT64_MAX);
        file_position_applied(db, &a->position, a->txn->checksum,
                              a->txn->db_pages);
    } else if (following || db->copy.located || !db->copy.scanned) {
        pending_add(db, a);
    }
    db_wake(db);
}

static bool has_all_since_base(const struct database *db)
{
    const struct list *first = list_first(&db->copy.pending);
    uint64_t base = db->copy.base.position.txid;

    return first == NULL
               ? db->m->position.txid == base
               : LIST_ENTRY(first, struct pending, link)->position.txid ==
                     base + 1;
}

/* Places the file at the last pending transaction, or else at the base, that
 * has its checksum and, if `with_events` is set, whose events are written. */
static bool place_in_pending(struct database *db, bool with_events)
{
    for (struct list *l = db->copy.pending.prev; l != &db->copy.pending;
         l = l->prev) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (matches(db, p->checksum, p->db_pages) &&
            (!with_events || has_events(db, p->position.txid))) {
            file_position_applied(db, &p->position, p->checksum, p->db_pages);
            pending_drop(db, p->position.txid);
            return true;
        }
    }
    if (!matches(db, db->copy.base.checksum, db->copy.base.pages) ||
        !has_all_since_base(db) ||
        (with_events && !has_events(db, db->copy.base.position.txid))) {
        return false;
    }
    file_position_applied(db, &db->copy.base.position, db->copy.base.checksum,
                          db->copy.base.pages);
    return true;
}

/* The file was scanned: is it where it was, or somewhere in what is pending? */
void file_position_scanned(struct database *db)
{
    db->copy_rw.located = db->copy.located &&
                          matches(db, db->copy.at.checksum, db->copy.at.pages);
    if (!db->copy.located && db->m != NULL && !place_in_pending(db, true) &&
        !place_in_pending(db, false)) {
        pending_drop(db, UINT64_MAX);
    }
    skip_gap_without_changes(db);
}

void content_holders(const struct database *db, unsigned *have, unsigned *all)
{
    const struct db_env *env = db->env;
    uint64_t now[NODES_MAX];
    const uint64_t *ids = env->voter_ids;

    *have = 0;
    *all = env->voters;
    if (env->group_voters != NULL) {
        *all = env->group_voters(env->data, db->group, now);
        ids = now;
    }
    for (unsigned i = 0; i < *all; i++) {
        *have += machine_holds(db->m, ids[i]);
    }
}

bool content_majority_holds(const struct database *db)
{
    unsigned have, all;

    if (db->m->born_empty) {
        return true;
    }
    content_holders(db, &have, &all);
    return have > all / 2;
}
