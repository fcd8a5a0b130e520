#include "wire/singleton.h"

#include "base/err.h"
#include "wire/entry.h"
#include "wire/pack.h"

enum { ENTRY_FIELDS = 4, ROLE_FIELDS = 7 };

void singleton_pack(struct buf *out, const struct singleton *role)
{
    pack_array(out, ROLE_FIELDS);
    pack_uint(out, role->version);
    pack_uint(out, role->generation);
    pack_uint(out, role->node);
    pack_uint(out, role->instance);
    pack_uint(out, role->renewal);
    pack_uint(out, role->successor);
    pack_uint(out, role->phase);
}

void singleton_unpack(struct unpack *u, struct singleton *role)
{
    unpack_array_of(u, ROLE_FIELDS);
    role->version = unpack_uint(u, UINT64_MAX);
    role->generation = unpack_uint(u, UINT64_MAX);
    role->node = unpack_uint(u, UINT64_MAX);
    role->instance = unpack_uint(u, UINT64_MAX);
    role->renewal = unpack_uint(u, UINT64_MAX);
    role->successor = unpack_uint(u, UINT64_MAX);
    role->phase = (enum singleton_phase)unpack_uint(u, SINGLETON_LEAVING);
    unpack_leave(u);
}

int entry_encode_singleton(const struct entry_singleton *e, struct buf *out)
{
    pack_array(out, ENTRY_FIELDS);
    pack_uint(out, ENTRY_SINGLETON);
    pack_uint(out, ENTRY_VERSION);
    pack_bin(out, e->db.b, sizeof e->db.b);
    singleton_pack(out, &e->role);
    return out->err;
}

int entry_decode_singleton(struct unpack *u, uint32_t fields,
                           struct entry_singleton *e)
{
    if (fields != ENTRY_FIELDS) {
        return ERR_CORRUPT;
    }
    unpack_bin_exact(u, e->db.b, sizeof e->db.b);
    singleton_unpack(u, &e->role);
    return u->err;
}
