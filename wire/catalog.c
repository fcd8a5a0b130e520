/* A change is a log entry that alters the catalog, for example by enrolling,
 * dropping or renaming a database. Its token identifies it, and its base is a
 * counter that the proposer saw, by which the state machine detects a stale
 * change. The verdict is the state machine's decision.
 *
 * Every action is encoded as the same array of 16 fields. A RENAME may add its
 * file. Other actions may add the permissions, and an ENROLL may add its path
 * after those. The encoder and the decoder apply the same check of the fields
 * that the action needs, and fail with ERR_CORRUPT.
 *
 * The encoded catalog state has a ring with the verdicts of the latest
 * commands, and the release counts. A release count says how often a name in
 * one hash bucket has become free. The recent drops are not part of this
 * encoding. */
#include "wire/catalog.h"

#include "base/err.h"
#include "wire/entry.h"
#include "wire/pack.h"
#include "wire/page.h"
#include "wire/placement.h"

enum { CHANGE_FIELDS = 16, STATE_FIELDS = 4, FORMER_NAME_FIELDS = 4 };

static bool content_valid(const struct entry_change *e)
{
    return e->page_size == 0
               ? e->pages == 0 && e->checksum == 0
               : page_size_valid(e->page_size) && page_number_valid(e->pages);
}

static bool change_valid(const struct entry_change *e)
{
    bool names_db = db_name_valid(e->name) && !uuid_is_none(&e->db);

    if (uuid_is_none(&e->token) || e->node == 0) {
        return false;
    }
    switch (e->action) {
    case CHANGE_ENROLL:
        return db_name_valid(e->name) && content_valid(e);
    case CHANGE_RECREATE:
    case CHANGE_REPLACE:
    case CHANGE_DROP:
        return names_db;
    case CHANGE_RENAME:
        return names_db && db_name_valid(e->new_name) && e->to < SHARDS_MAX;
    case CHANGE_CHMOD:
        return names_db && e->access.mode != 0;
    case CHANGE_SHARDS:
        return e->from > 0 && e->from < e->to && e->to <= SHARDS_MAX;
    case CHANGE_FORMER_NAME:
        return db_name_valid(e->name) &&
               (e->new_name[0] == '\0' || db_name_valid(e->new_name));
    }
    return false;
}

int entry_encode_change(const struct entry_change *e, struct buf *out)
{
    bool has_file = e->action == CHANGE_RENAME && e->file.path[0] != '\0';
    bool has_path = e->action == CHANGE_ENROLL && e->file.path[0] != '\0';
    bool has_access = has_path || (!has_file && e->access.mode != 0);

    if (out->err == 0 && !change_valid(e)) {
        out->err = ERR_CORRUPT;
    }
    if (out->err != 0) {
        return out->err;
    }
    pack_array(out, CHANGE_FIELDS + (has_access ? 1u : 0u) +
                        (has_file || has_path ? 1u : 0u));
    pack_uint(out, ENTRY_CHANGE);
    pack_uint(out, ENTRY_VERSION);
    pack_uint(out, e->action);
    pack_bin(out, e->token.b, sizeof e->token.b);
    pack_uint(out, e->node);
    pack_uint(out, e->base);
    pack_str(out, e->name);
    pack_bin(out, e->db.b, sizeof e->db.b);
    pack_uint(out, e->position.txid);
    pack_uint(out, e->position.hash);
    pack_str(out, e->new_name);
    pack_uint(out, e->from);
    pack_uint(out, e->to);
    pack_uint(out, e->page_size);
    pack_uint(out, e->pages);
    pack_uint(out, e->checksum);
    if (has_access) {
        file_access_pack(out, &e->access);
    }
    if (has_file || has_path) {
        rename_file_pack(out, &e->file);
    }
    return out->err;
}

int entry_decode_change(struct unpack *u, uint32_t fields,
                        struct entry_change *e)
{
    if (fields < CHANGE_FIELDS || fields > CHANGE_FIELDS + 2) {
        return ERR_CORRUPT;
    }
    e->action = (enum change_action)unpack_uint(u, CHANGE_CHMOD);
    unpack_bin_exact(u, e->token.b, sizeof e->token.b);
    e->node = unpack_uint(u, UINT64_MAX);
    e->base = unpack_uint(u, UINT64_MAX);
    unpack_str(u, e->name, sizeof e->name);
    unpack_bin_exact(u, e->db.b, sizeof e->db.b);
    e->position.txid = unpack_uint(u, UINT64_MAX);
    e->position.hash = unpack_uint(u, UINT64_MAX);
    unpack_str(u, e->new_name, sizeof e->new_name);
    e->from = (uint32_t)unpack_uint(u, SHARDS_MAX);
    e->to = (uint32_t)unpack_uint(u, SHARDS_MAX);
    e->page_size = (uint32_t)unpack_uint(u, PAGE_SIZE_MAX);
    e->pages = (uint32_t)unpack_uint(u, PAGE_NUMBER_MAX);
    e->checksum = unpack_uint(u, UINT64_MAX);
    if (fields > CHANGE_FIELDS && e->action == CHANGE_RENAME) {
        rename_file_unpack(u, &e->file);
    } else if (fields > CHANGE_FIELDS) {
        file_access_unpack(u, &e->access);
    }
    if (fields == CHANGE_FIELDS + 2) {
        if (e->action != CHANGE_ENROLL) {
            return ERR_CORRUPT;
        }
        rename_file_unpack(u, &e->file);
    }
    if (u->err != 0) {
        return u->err;
    }
    return change_valid(e) ? 0 : ERR_CORRUPT;
}

static unsigned verdict_count(const struct catalog_state *c)
{
    return c->decided < CATALOG_VERDICTS ? (unsigned)c->decided
                                         : CATALOG_VERDICTS;
}

void catalog_state_pack(struct buf *out, const struct catalog_state *c)
{
    pack_array(out, STATE_FIELDS);
    pack_bool(out, c->active);
    pack_uint(out, c->decided);
    pack_array(out, 2 * verdict_count(c));
    for (unsigned i = 0; i < verdict_count(c); i++) {
        pack_bin(out, c->verdicts[i].token.b, sizeof c->verdicts[i].token.b);
        pack_uint(out, c->verdicts[i].verdict);
    }
    pack_array(out, CATALOG_BUCKETS);
    for (unsigned i = 0; i < CATALOG_BUCKETS; i++) {
        pack_uint(out, c->releases[i]);
    }
}

void catalog_state_unpack(struct unpack *u, struct catalog_state *c)
{
    memset(c, 0, sizeof *c);
    unpack_array_of(u, STATE_FIELDS);
    c->active = unpack_bool(u);
    c->decided = unpack_uint(u, INT64_MAX);
    unpack_array_of(u, 2 * verdict_count(c));
    for (unsigned i = 0; i < verdict_count(c); i++) {
        struct catalog_verdict *v = &c->verdicts[i];
        unpack_bin_exact(u, v->token.b, sizeof v->token.b);
        v->verdict = (enum change_verdict)unpack_uint(u, CHANGE_NOT_ADOPTED);
    }
    unpack_leave(u);
    unpack_array_of(u, CATALOG_BUCKETS);
    for (unsigned i = 0; i < CATALOG_BUCKETS; i++) {
        c->releases[i] = unpack_uint(u, INT64_MAX);
    }
    unpack_leave(u);
    unpack_leave(u);
}

void former_name_pack(struct buf *out, const struct former_name *f)
{
    pack_array(out, FORMER_NAME_FIELDS);
    pack_str(out, f->name);
    pack_bin(out, f->db.b, sizeof f->db.b);
    pack_str(out, f->new_name);
    pack_bool(out, f->confirmed);
}

void former_name_unpack(struct unpack *u, struct former_name *f)
{
    memset(f, 0, sizeof *f);
    unpack_array_of(u, FORMER_NAME_FIELDS);
    unpack_str(u, f->name, sizeof f->name);
    unpack_bin_exact(u, f->db.b, sizeof f->db.b);
    unpack_str(u, f->new_name, sizeof f->new_name);
    f->confirmed = unpack_bool(u);
    unpack_leave(u);
    if (!db_name_valid(f->name) || !db_name_valid(f->new_name)) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

unsigned catalog_bucket(const char *name)
{
    return placement_group(name, CATALOG_BUCKETS);
}

enum change_verdict catalog_verdict_of(const struct catalog_state *c,
                                       const struct uuid *token)
{
    for (unsigned i = 0; i < verdict_count(c); i++) {
        if (uuid_equal(&c->verdicts[i].token, token)) {
            return c->verdicts[i].verdict;
        }
    }
    return 0;
}
