/* The state of a group as a snapshot, and back. */
#include <string.h>

#include "base/err.h"
#include "replication/fsm/state_machine_internal.h"
#include "wire/snapshot.h"

void machine_describe(const struct machine_db *db, struct snapshot_db *out)
{
    uint64_t last = db->position.txid;
    uint64_t n = last < TOKEN_RING ? last : TOKEN_RING;

    memset(out, 0, sizeof *out);
    memcpy(out->name, db->name, sizeof out->name);
    memcpy(out->path, db->path, sizeof out->path);
    out->db = db->uuid;
    out->position = db->position;
    out->page_size = db->page_size;
    out->pages = db->pages;
    out->checksum = db->checksum;
    out->enrolled_by = db->enrolled_by;
    out->born_empty = db->born_empty;
    memcpy(out->holders, db->holders, sizeof out->holders);
    out->n_holders = db->n_holders;
    out->singleton = db->singleton;
    out->access = db->access;
    out->chmods = db->chmods;
    out->tenure = db->tenure;
    for (uint64_t txid = last - n + 1; txid <= last; txid++) {
        /* After a restore the oldest ones may be unknown. */
        if (machine_token(db, txid, &out->ring[out->n_ring].token,
                          &out->ring[out->n_ring].hash)) {
            out->n_ring++;
        }
    }
}

int machine_snapshot(const struct machine *m, struct buf *out)
{
    struct snapshot_head h = {.cluster = m->cluster,
                              .shards = m->shards,
                              .registry = m->registry,
                              .moves = m->moves,
                              .features = m->features,
                              .catalog = m->catalog,
                              .epoch = m->epoch,
                              .tokens = m->tokens,
                              .role_moves = m->role_moves,
                              .name_reservations = m->name_reservations};
    struct snapshot_db d;
    const struct list *l;

    for (l = m->dbs.next; l != &m->dbs; l = l->next) {
        const struct machine_db *db = LIST_ENTRY(l, struct machine_db, link);

        if (!list_empty(&db->parts)) {
            return ERR_BUSY;
        }
        h.n_dbs++;
    }
    h.former_names.all = m->former_names;
    h.former_names.count = m->n_former_names;
    snapshot_encode_head(&h, out);
    for (l = m->dbs.next; l != &m->dbs; l = l->next) {
        machine_describe(LIST_ENTRY(l, struct machine_db, link), &d);
        snapshot_encode_db(&d, out);
    }
    return out->err;
}

void machine_become(struct machine *m, struct machine_db *db,
                    const struct snapshot_db *s)
{
    uint64_t first = s->position.txid - s->n_ring + 1;

    machine_drop_parts(&db->parts);
    machine_set_name(m, db, s->name);
    machine_set_path(m, db, s->path);
    db->position = s->position;
    db->filed.txid = s->position.txid; /* or no log can help */
    db->page_size = s->page_size;
    db->pages = s->pages;
    db->checksum = s->checksum;
    db->enrolled_by = s->enrolled_by;
    db->born_empty = s->born_empty;
    memcpy(db->holders, s->holders, sizeof db->holders);
    db->n_holders = s->n_holders;
    db->singleton = s->singleton;
    db->access = s->access;
    db->chmods = s->chmods;
    db->tenure = s->tenure;
    memset(db->ring, 0, sizeof db->ring);
    for (unsigned i = 0; i < s->n_ring; i++) {
        unsigned at = (unsigned)((first + i) % TOKEN_RING);
        db->ring[at].txid = first + i;
        db->ring[at].hash = s->ring[i].hash;
        db->ring[at].token = s->ring[i].token;
    }
}

void machine_restore_db(struct machine *m, const struct snapshot_db *s)
{
    struct machine_db *db = machine_find_uuid(m, &s->db);
    bool known = db != NULL;
    bool renamed = known && (strcmp(db->name, s->name) != 0 ||
                             strcmp(db->path, s->path) != 0);

    if (!known) {
        db = machine_new_db(m, &s->db);
    }
    machine_become(m, db, s);
    db->restored = true;
    db->frozen = m->moves.active && uuid_equal(&m->moves.db, &db->uuid);
    if (renamed) {
        m->events->renamed(m->events->data, db);
    }
    if (known) {
        m->events->jumped(m->events->data, db);
    } else {
        m->events->enrolled(m->events->data, db);
    }
}

/* A database that the snapshot lacks was dropped, or has moved. */
void machine_restore_end(struct machine *m)
{
    struct list *next;

    for (struct list *l = m->dbs.next; l != &m->dbs; l = next) {
        struct machine_db *db = LIST_ENTRY(l, struct machine_db, link);
        next = l->next;
        if (!db->restored) {
            machine_gone(m, db);
        }
    }
}

void machine_restore_begin(struct machine *m)
{
    for (struct list *l = m->dbs.next; l != &m->dbs; l = l->next) {
        LIST_ENTRY(l, struct machine_db, link)->restored = false;
    }
}

static void restore_former_names(struct machine *m, struct snapshot_head *h)
{
    struct former_name f;

    m->n_former_names = 0;
    for (unsigned i = 0; i < h->former_names.count; i++) {
        former_name_unpack(&h->former_names.packed, &f);
        machine_add_former_name(m, &f);
    }
}

static void restore_tokens(struct machine *m, struct snapshot_head *h)
{
    struct follower_token token;

    follower_tokens_close(&m->tokens);
    m->tokens.version = h->tokens.version;
    for (unsigned i = 0; i < h->tokens.count; i++) {
        follower_token_unpack(&h->packed_tokens, &token);
        follower_tokens_add(&m->tokens, &token);
    }
}

static void restore_role_moves(struct machine *m, struct snapshot_head *h)
{
    struct role_move role_move;

    role_moves_close(&m->role_moves);
    for (unsigned i = 0; i < h->role_moves.count; i++) {
        role_move_unpack(&h->packed_role_moves, &role_move);
        role_moves_add(&m->role_moves, &role_move);
    }
}

static void restore_reservations(struct machine *m, struct snapshot_head *h)
{
    struct name_reservation r;

    name_reservations_close(&m->name_reservations);
    m->name_reservations.granted = h->name_reservations.granted;
    for (unsigned i = 0; i < h->name_reservations.count; i++) {
        name_reservation_unpack(&h->packed_name_reservations, &r);
        name_reservations_add(&m->name_reservations, &r);
    }
}

int machine_restore(struct machine *m, const void *bytes, size_t len)
{
    int rv = snapshot_check(bytes, len);
    struct entry_cluster cluster;
    struct snapshot_head h;
    struct snapshot_db s;
    struct unpack u;

    if (rv != 0) {
        return rv;
    }
    snapshot_begin(&u, bytes, len, &h);
    if (!uuid_is_none(&h.cluster)) {
        cluster = (struct entry_cluster){h.cluster, h.shards};
        machine_apply_cluster(m, &cluster);
        m->shards = h.shards;
        m->events->shards(m->events->data, m->shards, false);
    }
    if (h.registry.n > 0) {
        m->registry = h.registry;
        m->events->members(m->events->data);
    }
    m->moves = h.moves;
    m->features = h.features;
    m->catalog = h.catalog;
    m->epoch = h.epoch;
    restore_former_names(m, &h);
    restore_tokens(m, &h);
    restore_role_moves(m, &h);
    restore_reservations(m, &h);
    machine_restore_begin(m);
    for (uint32_t i = 0; i < h.n_dbs; i++) {
        snapshot_next(&u, &s);
        machine_restore_db(m, &s);
    }
    machine_restore_end(m);
    if (moves_any(&m->moves)) {
        m->events->moving(m->events->data);
    }
    return 0;
}
