#include "wire/parts_message.h"

#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/extension.h"
#include "wire/pack.h"
#include "wire/unpack.h"

#define FIELDS 11u

struct parts_id parts_id_of(const struct uuid *db, uint64_t txid,
                            const struct token *token)
{
    uint8_t bytes[TOKEN_BYTES];

    put_le64(bytes, token->node);
    put_le64(bytes + 8, token->start);
    put_le64(bytes + 16, token->session);
    put_le64(bytes + 24, token->sequence);
    return (struct parts_id){*db, txid, XXH3_64bits(bytes, sizeof bytes)};
}

bool parts_id_equal(const struct parts_id *a, const struct parts_id *b)
{
    return a->key == b->key && a->txid == b->txid && uuid_equal(&a->db, &b->db);
}

int parts_message_encode(const struct parts_message *m, struct buf *out)
{
    (void)extension_begin(EXTENSION_PARTS, out);
    pack_array(out, FIELDS);
    pack_uint(out, m->kind);
    pack_bin(out, m->id.db.b, sizeof m->id.db.b);
    pack_uint(out, m->id.txid);
    pack_uint(out, m->id.key);
    pack_uint(out, m->offset);
    pack_uint(out, m->size);
    pack_uint(out, m->state);
    pack_bool(out, m->is_proposer);
    pack_bool(out, m->lacks_space);
    pack_uint(out, m->apply_bytes);
    pack_bin(out, m->data, m->len);
    return out->err;
}

int parts_message_decode(const void *body, size_t len,
                         struct parts_message *out)
{
    struct parts_message m = {0};
    struct unpack u;
    int rv;

    unpack_init(&u, body, len);
    unpack_array_of(&u, FIELDS);
    m.kind = (enum parts_message_kind)unpack_uint(&u, PARTS_DATA);
    unpack_bin_exact(&u, m.id.db.b, sizeof m.id.db.b);
    m.id.txid = unpack_uint(&u, UINT64_MAX);
    m.id.key = unpack_uint(&u, UINT64_MAX);
    m.offset = unpack_uint(&u, INT64_MAX);
    m.size = unpack_uint(&u, INT64_MAX);
    m.state = (enum parts_state)unpack_uint(&u, PARTS_ABORTED);
    m.is_proposer = unpack_bool(&u);
    m.lacks_space = unpack_bool(&u);
    m.apply_bytes = unpack_uint(&u, INT64_MAX);
    m.data = unpack_bin(&u, PARTS_DATA_BYTES_MAX, &m.len);
    unpack_leave(&u);
    rv = unpack_end(&u);
    if (rv == 0 && m.kind == PARTS_ASK && m.size > PARTS_DATA_BYTES_MAX) {
        rv = ERR_TOO_BIG;
    }
    if (rv == 0) {
        *out = m;
    }
    return rv;
}
