#include "wire/moves.h"

#include <string.h>

#include "base/err.h"
#include "wire/pack.h"

enum {
    MOVES_FIELDS = 5,
    GROWTH_FIELDS = 4,
    ACTIVE_FIELDS = 4,
    DECIDED_FIELDS = 3,
    LEFT_FIELDS = 3,
    LEFT_MAX = 256
};

bool moves_any(const struct moves *m)
{
    return m->number > 0 || m->n_decided > 0 || m->rule_to > 0 ||
           m->growing_from > 0;
}

/* ---- encoding ------------------------------------------------------------ */

static void pack_active(struct buf *out, const struct moves *m)
{
    pack_array(out, m->active ? ACTIVE_FIELDS : 0);
    if (!m->active) {
        return;
    }
    pack_bin(out, m->db.b, sizeof m->db.b);
    pack_uint(out, m->to);
    pack_str(out, m->name);
    pack_array(out, m->n_held);
    for (unsigned i = 0; i < m->n_held; i++) {
        pack_uint(out, m->held[i]);
    }
}

void moves_pack(struct buf *out, const struct moves *m)
{
    pack_array(out, MOVES_FIELDS);
    pack_uint(out, m->number);
    pack_active(out, m);
    pack_array(out, m->n_decided * DECIDED_FIELDS);
    for (unsigned i = 0; i < m->n_decided; i++) {
        pack_uint(out, m->decided[i].from);
        pack_uint(out, m->decided[i].number);
        pack_bool(out, m->decided[i].adopted);
    }
    pack_array(out, 0); /* See skip_departures(). */
    pack_array(out, GROWTH_FIELDS);
    pack_uint(out, m->rule_from);
    pack_uint(out, m->rule_to);
    pack_uint(out, m->growing_from);
    pack_bin(out, m->done, m->growing_from == 0 ? 0 : sizeof m->done);
}

/* ---- decoding ------------------------------------------------------------ */

/* A count of so many elements each that fits into our arrays. */

static void unpack_active(struct unpack *u, struct moves *m)
{
    uint32_t n = unpack_array(u);

    if (n != 0) {
        m->active = true;
        unpack_bin_exact(u, m->db.b, sizeof m->db.b);
        m->to = (uint32_t)unpack_uint(u, SHARDS_MAX - 1);
        unpack_str(u, m->name, sizeof m->name);
        m->n_held = unpack_count(u, 1, NODES_MAX);
        for (unsigned i = 0; i < m->n_held; i++) {
            m->held[i] = unpack_uint(u, UINT64_MAX);
        }
        unpack_leave(u);
        if (n != ACTIVE_FIELDS || uuid_is_none(&m->db) ||
            !db_name_valid(m->name) || m->number == 0) {
            unpack_fail(u, ERR_CORRUPT);
        }
    }
    unpack_leave(u);
}

static void unpack_growth(struct unpack *u, struct moves *m)
{
    const uint8_t *done;
    size_t len;

    unpack_array_of(u, GROWTH_FIELDS);
    m->rule_from = (uint32_t)unpack_uint(u, SHARDS_MAX);
    m->rule_to = (uint32_t)unpack_uint(u, SHARDS_MAX);
    m->growing_from = (uint32_t)unpack_uint(u, SHARDS_MAX);
    done = unpack_bin(u, sizeof m->done, &len);
    if (done != NULL && len == sizeof m->done) {
        memcpy(m->done, done, len);
    }
    unpack_leave(u);
    if (m->rule_from > m->rule_to || (m->rule_from == 0) != (m->rule_to == 0) ||
        (len == sizeof m->done) != (m->growing_from != 0)) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

/* Snapshots up to release 1.3.0 list the databases that have left. */
static void skip_departures(struct unpack *u)
{
    struct uuid db;

    for (unsigned n = unpack_count(u, LEFT_FIELDS, LEFT_MAX); n > 0; n--) {
        unpack_bin_exact(u, db.b, sizeof db.b);
        (void)unpack_uint(u, SHARDS_MAX - 1);
        (void)unpack_uint(u, UINT64_MAX);
    }
    unpack_leave(u);
}

void moves_unpack(struct unpack *u, struct moves *m)
{
    memset(m, 0, sizeof *m);
    unpack_array_of(u, MOVES_FIELDS);
    m->number = unpack_uint(u, UINT64_MAX);
    unpack_active(u, m);
    m->n_decided = unpack_count(u, DECIDED_FIELDS, SHARDS_MAX);
    for (unsigned i = 0; i < m->n_decided; i++) {
        m->decided[i].from = (uint32_t)unpack_uint(u, SHARDS_MAX - 1);
        m->decided[i].number = unpack_uint(u, UINT64_MAX);
        m->decided[i].adopted = unpack_bool(u);
    }
    unpack_leave(u);
    skip_departures(u);
    unpack_growth(u, m);
    unpack_leave(u);
}

/* ---- questions ----------------------------------------------------------- */

const struct move_decided *moves_decided(const struct moves *m, uint32_t from)
{
    for (unsigned i = 0; i < m->n_decided; i++) {
        if (m->decided[i].from == from) {
            return &m->decided[i];
        }
    }
    return NULL;
}

void rename_file_pack(struct buf *out, const struct rename_file *f)
{
    pack_array(out, 2);
    pack_str(out, f->path);
    pack_bool(out, f->replaces);
}

void rename_file_unpack(struct unpack *u, struct rename_file *f)
{
    unpack_array_of(u, 2);
    unpack_str(u, f->path, sizeof f->path);
    f->replaces = unpack_bool(u);
    unpack_leave(u);
}
