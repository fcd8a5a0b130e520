#include "wire/meet.h"

#include <string.h>

#include "base/err.h"
#include "wire/member.h"
#include "wire/pack.h"

#define MEET_VERSION 1

enum { MEET_FIELDS = 11 };

/* ---- sets ---------------------------------------------------------------- */

bool store_set_add(struct store_set *s, const struct uuid *store)
{
    unsigned at = s->n;

    if (store_set_has(s, store)) {
        return true;
    }
    if (s->n == NODES_MAX) {
        return false;
    }
    while (at > 0 && memcmp(&s->of[at - 1], store, sizeof *store) > 0) {
        s->of[at] = s->of[at - 1];
        at--;
    }
    s->of[at] = *store;
    s->n++;
    return true;
}

bool store_set_has(const struct store_set *s, const struct uuid *store)
{
    for (unsigned i = 0; i < s->n; i++) {
        if (uuid_equal(&s->of[i], store)) {
            return true;
        }
    }
    return false;
}

bool store_set_equal(const struct store_set *a, const struct store_set *b)
{
    return a->n == b->n && memcmp(a->of, b->of, a->n * sizeof a->of[0]) == 0;
}

/* ---- bytes --------------------------------------------------------------- */

static void pack_set(struct buf *out, const struct store_set *s)
{
    pack_array(out, s->n);
    for (unsigned i = 0; i < s->n; i++) {
        pack_bin(out, s->of[i].b, sizeof s->of[i].b);
    }
}

int meet_encode(const struct meet *m, struct buf *out)
{
    pack_array(out, MEET_FIELDS);
    pack_uint(out, MEET_VERSION);
    pack_uint(out, m->id);
    pack_bin(out, m->store.b, sizeof m->store.b);
    pack_bin(out, m->cluster.b, sizeof m->cluster.b);
    pack_str(out, m->address);
    pack_uint(out, m->role);
    pack_uint(out, m->expect);
    pack_uint(out, m->shards);
    pack_bool(out, m->asks);
    pack_set(out, &m->seen);
    pack_set(out, &m->promised);
    return out->err;
}

int meet_encode_question(struct buf *out)
{
    /* No release counts a replica with an id among the initial members. */
    static const struct meet nobody = {.id = UINT64_MAX,
                                       .store = {{1}},
                                       .address = "unknown:0",
                                       .role = MEET_REPLICA,
                                       .expect = 1,
                                       .shards = 1};

    return meet_encode(&nobody, out);
}

static void unpack_set(struct unpack *u, struct store_set *s)
{
    uint32_t n = unpack_array(u);

    if (n > NODES_MAX) {
        unpack_fail(u, ERR_TOO_BIG);
    }
    for (uint32_t i = 0; i < n && u->err == 0; i++) {
        struct uuid *store = &s->of[s->n++];
        unpack_bin_exact(u, store->b, sizeof store->b);
        if (i > 0 && memcmp(store - 1, store, sizeof *store) >= 0) {
            unpack_fail(u, ERR_CORRUPT);
        }
    }
    unpack_leave(u);
}

static bool is_good(const struct meet *m)
{
    struct member_info as_member = {.id = 1};

    memcpy(as_member.address, m->address, sizeof m->address);
    return member_valid(&as_member) && !uuid_is_none(&m->store) &&
           m->expect > 0 && m->shards > 0;
}

int meet_decode(const void *bytes, size_t len, struct meet *out)
{
    struct meet m;
    struct unpack u;
    int rv;

    memset(&m, 0, sizeof m);
    unpack_init(&u, bytes, len);
    unpack_array_of(&u, MEET_FIELDS);
    if (unpack_uint(&u, UINT32_MAX) != MEET_VERSION) {
        unpack_fail(&u, ERR_VERSION);
    }
    m.id = unpack_uint(&u, UINT64_MAX);
    unpack_bin_exact(&u, m.store.b, sizeof m.store.b);
    unpack_bin_exact(&u, m.cluster.b, sizeof m.cluster.b);
    unpack_str(&u, m.address, sizeof m.address);
    m.role = (enum meet_role)unpack_uint(&u, MEET_REPLICA);
    m.expect = (uint32_t)unpack_uint(&u, NODES_MAX);
    m.shards = (uint32_t)unpack_uint(&u, SHARDS_MAX);
    m.asks = unpack_bool(&u);
    unpack_set(&u, &m.seen);
    unpack_set(&u, &m.promised);
    unpack_leave(&u);
    rv = unpack_end(&u);
    if (rv == 0 && !is_good(&m)) {
        rv = ERR_CORRUPT;
    }
    if (rv == 0) {
        *out = m;
    }
    return rv;
}
