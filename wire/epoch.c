#include "wire/epoch.h"

#include "base/err.h"
#include "wire/entry.h"
#include "wire/pack.h"
#include "wire/provisional.h"

enum { EPOCH_FIELDS = 4 };

int entry_encode_epoch(const struct entry_epoch *e, struct buf *out)
{
    pack_array(out, EPOCH_FIELDS);
    pack_uint(out, ENTRY_EPOCH);
    pack_uint(out, ENTRY_VERSION);
    pack_bin(out, e->id.b, sizeof e->id.b);
    pack_uint(out, e->least);
    return out->err;
}

int entry_decode_epoch(struct unpack *u, uint32_t fields, struct entry_epoch *e)
{
    if (fields != EPOCH_FIELDS) {
        return ERR_CORRUPT;
    }
    unpack_bin_exact(u, e->id.b, sizeof e->id.b);
    e->least = unpack_uint(u, EPOCH_MAX);
    return u->err;
}

int entry_encode_stamped(const void *entry, size_t len, uint64_t epoch,
                         struct buf *out)
{
    struct unpack u;
    uint32_t fields;
    uint64_t kind, version;

    unpack_init(&u, entry, len);
    fields = unpack_array(&u);
    kind = unpack_uint(&u, ENTRY_KIND_MAX);
    version = unpack_uint(&u, UINT64_MAX);
    if (out->err == 0 && (u.err != 0 || version != ENTRY_VERSION ||
                          !entry_kind_has_stamps(kind) || epoch == 0)) {
        out->err = ERR_CORRUPT;
    }
    if (out->err != 0) {
        return out->err;
    }
    pack_array(out, fields + (epoch != STAMP_PROVISIONAL));
    pack_uint(out, kind);
    if (epoch == STAMP_PROVISIONAL) {
        (void)buf_append(out, PROVISIONAL_VERSION, PROVISIONAL_VERSION_BYTES);
    } else {
        pack_uint(out, ENTRY_VERSION_STAMPED);
        pack_uint(out, epoch);
    }
    (void)buf_append(out, u.at, (size_t)(u.end - u.at));
    return out->err;
}
