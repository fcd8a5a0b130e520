#include "wire/snapshot.h"

#include <string.h>

#include "base/err.h"
#include "wire/entry.h"
#include "wire/features.h"
#include "wire/pack.h"
#include "wire/page.h"

enum {
    DB_FIELDS = 11,
    DB_FIELDS_EXTENDED = 13,
    DB_FIELDS_PATH = 14,
    DB_FIELDS_CHMODS = 15,
    DB_FIELDS_TENURE = 16,
    RING_FIELDS = 5
};

/* Elements of the outer array, by version. */
static const uint32_t head_fields[] = {[SNAPSHOT_VERSION] = 6,
                                       [SNAPSHOT_VERSION_MOVES] = 7,
                                       [SNAPSHOT_VERSION_CATALOG] = 9,
                                       [SNAPSHOT_VERSION_EXTENDED] = 9,
                                       [SNAPSHOT_VERSION_PATHS] = 10,
                                       [SNAPSHOT_VERSION_VACANCIES] = 11,
                                       [SNAPSHOT_VERSION_DROPS] = 12,
                                       [SNAPSHOT_VERSION_EPOCH] = 13,
                                       [SNAPSHOT_VERSION_FORMER_NAMES] = 14,
                                       [SNAPSHOT_VERSION_CHMODS] = 14,
                                       [SNAPSHOT_VERSION_TOKENS] = 17,
                                       [SNAPSHOT_VERSION_RESERVATIONS] = 19,
                                       [SNAPSHOT_VERSION_TENURES] = 19};

/* ---- encoding ------------------------------------------------------------ */

static unsigned choose_version(const struct snapshot_head *h)
{
    if ((h->features & FEATURE_TENURES) != 0) {
        return SNAPSHOT_VERSION_TENURES;
    }
    return h->name_reservations.granted != 0 ? SNAPSHOT_VERSION_RESERVATIONS
                                             : SNAPSHOT_VERSION_TOKENS;
}

static void write_drops(struct buf *out, const struct catalog_state *c,
                        bool has_tenures)
{
    pack_array(out, (has_tenures ? 3 : 2) * c->n_drops);
    for (unsigned i = 0; i < c->n_drops; i++) {
        pack_bin(out, c->drops[i].db.b, sizeof(struct uuid));
        pack_str(out, c->drops[i].name);
        if (has_tenures) {
            pack_uint(out, c->drops[i].tenure);
        }
    }
}

int snapshot_encode_head(const struct snapshot_head *h, struct buf *out)
{
    unsigned version = choose_version(h);

    pack_array(out, head_fields[version]);
    pack_uint(out, version);
    pack_bin(out, h->cluster.b,
             uuid_is_none(&h->cluster) ? 0 : sizeof h->cluster.b);
    pack_uint(out, h->shards);
    registry_pack(out, &h->registry);
    moves_pack(out, &h->moves);
    pack_uint(out, h->features);
    catalog_state_pack(out, &h->catalog);
    rename_file_pack(out, &h->moves.file);
    pack_uint(out, h->registry.vacancies);
    write_drops(out, &h->catalog, version >= SNAPSHOT_VERSION_TENURES);
    pack_uint(out, h->epoch);
    pack_array(out, h->former_names.count);
    for (unsigned i = 0; i < h->former_names.count; i++) {
        former_name_pack(out, &h->former_names.all[i]);
    }
    pack_uint(out, h->tokens.version);
    pack_array(out, h->tokens.count);
    for (unsigned i = 0; i < h->tokens.count; i++) {
        follower_token_pack(out, &h->tokens.all[i]);
    }
    pack_array(out, h->role_moves.count);
    for (unsigned i = 0; i < h->role_moves.count; i++) {
        role_move_pack(out, &h->role_moves.all[i]);
    }
    if (version >= SNAPSHOT_VERSION_RESERVATIONS) {
        pack_uint(out, h->name_reservations.granted);
        pack_array(out, h->name_reservations.count);
        for (unsigned i = 0; i < h->name_reservations.count; i++) {
            name_reservation_pack(out, &h->name_reservations.all[i]);
        }
    }
    pack_array(out, h->n_dbs);
    return out->err;
}

int snapshot_encode_db(const struct snapshot_db *db, struct buf *out)
{
    bool has_tenure = db->tenure != TENURE_INITIAL;

    pack_array(out, has_tenure ? DB_FIELDS_TENURE : DB_FIELDS_CHMODS);
    pack_str(out, db->name);
    pack_bin(out, db->db.b, sizeof db->db.b);
    pack_uint(out, db->position.txid);
    pack_uint(out, db->position.hash);
    pack_uint(out, db->page_size);
    pack_uint(out, db->pages);
    pack_uint(out, db->checksum);
    pack_uint(out, db->enrolled_by);
    pack_bool(out, db->born_empty);
    pack_array(out, db->n_holders);
    for (unsigned i = 0; i < db->n_holders; i++) {
        pack_uint(out, db->holders[i]);
    }
    pack_array(out, db->n_ring * RING_FIELDS);
    for (unsigned i = 0; i < db->n_ring; i++) {
        pack_uint(out, db->ring[i].hash);
        pack_uint(out, db->ring[i].token.node);
        pack_uint(out, db->ring[i].token.start);
        pack_uint(out, db->ring[i].token.session);
        pack_uint(out, db->ring[i].token.sequence);
    }
    singleton_pack(out, &db->singleton);
    file_access_pack(out, &db->access);
    pack_str(out, db->path);
    pack_uint(out, db->chmods);
    if (has_tenure) {
        pack_uint(out, db->tenure);
    }
    return out->err;
}

/* ---- decoding ------------------------------------------------------------ */

static uint64_t read_version(struct unpack *u)
{
    uint32_t fields = unpack_array(u);
    uint64_t version = unpack_uint(u, UINT32_MAX);

    if (version < SNAPSHOT_VERSION || version > SNAPSHOT_VERSION_TENURES) {
        unpack_fail(u, ERR_VERSION);
    } else if (fields != head_fields[version]) {
        unpack_fail(u, ERR_CORRUPT);
    }
    return version;
}

static void read_catalog(struct unpack *u, struct snapshot_head *h)
{
    h->features = unpack_uint(u, UINT64_MAX);
    if ((h->features & ~features_supported()) != 0) {
        unpack_fail(u, ERR_VERSION);
    }
    catalog_state_unpack(u, &h->catalog);
}

static void read_drops(struct unpack *u, struct catalog_state *c,
                       bool has_tenures)
{
    c->n_drops = unpack_count(u, has_tenures ? 3 : 2, CATALOG_DROPS);
    for (struct catalog_drop *d = c->drops; d < c->drops + c->n_drops; d++) {
        unpack_bin_exact(u, d->db.b, sizeof d->db.b);
        unpack_str(u, d->name, sizeof d->name);
        d->tenure = has_tenures ? unpack_uint(u, UINT64_MAX) : TENURE_NONE;
        if ((d->name[0] != '\0' && !db_name_valid(d->name)) ||
            (d->tenure != TENURE_NONE && !tenure_valid(d->tenure))) {
            unpack_fail(u, ERR_CORRUPT);
        }
    }
    unpack_leave(u);
}

static void check_former_names(struct unpack *u, struct snapshot_head *h)
{
    struct former_name f;

    h->former_names.count = unpack_count(u, 1, FORMER_NAMES_MAX);
    h->former_names.packed = *u;
    for (unsigned i = 0; i < h->former_names.count; i++) {
        former_name_unpack(u, &f);
    }
    unpack_leave(u);
}

static void check_tokens(struct unpack *u, struct snapshot_head *h)
{
    struct follower_token token;

    h->tokens.version = unpack_uint(u, INT64_MAX);
    h->tokens.count = unpack_count(u, 1, FOLLOWER_TOKENS_MAX);
    h->packed_tokens = *u;
    for (unsigned i = 0; i < h->tokens.count; i++) {
        follower_token_unpack(u, &token);
    }
    unpack_leave(u);
    if (h->tokens.version == 0 && h->tokens.count != 0) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

static void check_role_moves(struct unpack *u, struct snapshot_head *h)
{
    struct role_move role_move;

    h->role_moves.count = unpack_count(u, 1, ROLE_MOVES_MAX);
    h->packed_role_moves = *u;
    for (unsigned i = 0; i < h->role_moves.count; i++) {
        role_move_unpack(u, &role_move);
    }
    unpack_leave(u);
}

static void check_name_reservations(struct unpack *u, struct snapshot_head *h)
{
    struct name_reservations *t = &h->name_reservations;
    struct name_reservation r;

    t->granted = unpack_uint(u, INT64_MAX);
    t->count = unpack_count(u, 1, NAME_RESERVATIONS_MAX);
    h->packed_name_reservations = *u;
    for (unsigned i = 0; i < t->count; i++) {
        name_reservation_unpack(u, &r);
        if (r.number == 0 || r.number > t->granted) {
            unpack_fail(u, ERR_CORRUPT);
        }
    }
    unpack_leave(u);
}

void snapshot_begin(struct unpack *u, const void *bytes, size_t len,
                    struct snapshot_head *h)
{
    const uint8_t *cluster;
    size_t cluster_len = 0;
    uint64_t version;

    memset(h, 0, sizeof *h);
    unpack_init(u, bytes, len);
    version = read_version(u);
    cluster = unpack_bin(u, sizeof h->cluster.b, &cluster_len);
    if (cluster != NULL && cluster_len == sizeof h->cluster.b) {
        memcpy(h->cluster.b, cluster, cluster_len);
    } else if (cluster_len != 0) {
        unpack_fail(u, ERR_CORRUPT);
    }
    h->shards = (uint32_t)unpack_uint(u, SHARDS_MAX);
    if ((h->shards == 0) != uuid_is_none(&h->cluster)) {
        unpack_fail(u, ERR_CORRUPT);
    }
    registry_unpack(u, &h->registry);
    if (version >= SNAPSHOT_VERSION_MOVES) {
        moves_unpack(u, &h->moves);
    }
    if (version >= SNAPSHOT_VERSION_CATALOG) {
        read_catalog(u, h);
    }
    if (version >= SNAPSHOT_VERSION_PATHS) {
        rename_file_unpack(u, &h->moves.file);
    }
    if (version >= SNAPSHOT_VERSION_VACANCIES) {
        h->registry.vacancies = (unsigned)unpack_uint(u, NODES_MAX);
    }
    if (version >= SNAPSHOT_VERSION_DROPS) {
        read_drops(u, &h->catalog, version >= SNAPSHOT_VERSION_TENURES);
    }
    if (version >= SNAPSHOT_VERSION_EPOCH) {
        h->epoch = unpack_uint(u, UINT64_MAX);
    }
    if (version >= SNAPSHOT_VERSION_FORMER_NAMES) {
        check_former_names(u, h);
    }
    if (version >= SNAPSHOT_VERSION_TOKENS) {
        check_tokens(u, h);
        check_role_moves(u, h);
    }
    if (version >= SNAPSHOT_VERSION_RESERVATIONS) {
        check_name_reservations(u, h);
    }
    h->n_dbs = unpack_array(u);
    if (h->n_dbs > GROUP_DATABASES_MAX) {
        unpack_fail(u, ERR_TOO_BIG);
    }
}

static void read_holders(struct unpack *u, struct snapshot_db *db)
{
    uint32_t n = unpack_array(u);

    if (n > NODES_MAX) {
        unpack_fail(u, ERR_TOO_BIG);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        db->holders[i] = unpack_uint(u, UINT64_MAX);
    }
    db->n_holders = n;
    unpack_leave(u);
}

static void read_ring(struct unpack *u, struct snapshot_db *db)
{
    uint32_t count = unpack_array(u), n = count / RING_FIELDS;

    if (count % RING_FIELDS != 0 || n > TOKEN_RING || n > db->position.txid) {
        unpack_fail(u, ERR_CORRUPT);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        db->ring[i].hash = unpack_uint(u, UINT64_MAX);
        db->ring[i].token.node = unpack_uint(u, UINT64_MAX);
        db->ring[i].token.start = unpack_uint(u, UINT64_MAX);
        db->ring[i].token.session = unpack_uint(u, UINT64_MAX);
        db->ring[i].token.sequence = unpack_uint(u, UINT64_MAX);
    }
    db->n_ring = n;
    unpack_leave(u);
}

/* The last one of the ring is the position; a fresh database has neither. */
static bool consistent(const struct snapshot_db *db)
{
    bool known = db->n_ring > 0
                     ? db->ring[db->n_ring - 1].hash == db->position.hash
                     : db->position.txid == 0 && db->position.hash == 0;
    bool size = db->page_size == 0 || page_size_valid(db->page_size);

    return known && size && db_name_valid(db->name) && db->enrolled_by != 0 &&
           !uuid_is_none(&db->db) && tenure_valid(db->tenure);
}

void snapshot_next(struct unpack *u, struct snapshot_db *db)
{
    uint32_t fields = unpack_array(u);

    memset(db, 0, sizeof *db);
    if (fields != DB_FIELDS &&
        (fields < DB_FIELDS_EXTENDED || fields > DB_FIELDS_TENURE)) {
        unpack_fail(u, ERR_CORRUPT);
    }
    unpack_str(u, db->name, sizeof db->name);
    unpack_bin_exact(u, db->db.b, sizeof db->db.b);
    db->position.txid = unpack_uint(u, UINT64_MAX);
    db->position.hash = unpack_uint(u, UINT64_MAX);
    db->page_size = (uint32_t)unpack_uint(u, PAGE_SIZE_MAX);
    db->pages = (uint32_t)unpack_uint(u, PAGE_NUMBER_MAX);
    db->checksum = unpack_uint(u, UINT64_MAX);
    db->enrolled_by = unpack_uint(u, UINT64_MAX);
    db->born_empty = unpack_bool(u);
    read_holders(u, db);
    read_ring(u, db);
    if (fields >= DB_FIELDS_EXTENDED) {
        singleton_unpack(u, &db->singleton);
        file_access_unpack(u, &db->access);
    }
    if (fields >= DB_FIELDS_PATH) {
        unpack_str(u, db->path, sizeof db->path);
    }
    if (fields >= DB_FIELDS_CHMODS) {
        db->chmods = unpack_uint(u, INT64_MAX);
    }
    if (fields >= DB_FIELDS_TENURE) {
        db->tenure = unpack_uint(u, UINT64_MAX);
    }
    unpack_leave(u);
    if (u->err == 0 && !consistent(db)) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

int snapshot_check(const void *bytes, size_t len)
{
    struct snapshot_head h;
    struct snapshot_db db;
    struct unpack u;

    snapshot_begin(&u, bytes, len, &h);
    for (uint32_t i = 0; i < h.n_dbs && u.err == 0; i++) {
        snapshot_next(&u, &db);
    }
    if (u.err == 0) {
        unpack_leave(&u);
    }
    return unpack_end(&u);
}
