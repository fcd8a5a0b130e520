#include "wire/outcome.h"

#include "base/bytes.h"
#include "base/err.h"

uint64_t outcome_digest(const struct token *token)
{
    const struct position origin = {0};

    return position_next(&origin, token, 0, 0).hash;
}

int outcome_message_encode(const struct outcome_message *m, struct buf *out)
{
    uint8_t *p = buf_room(out, OUTCOME_MESSAGE_BYTES);

    if (p == NULL) {
        return out->err;
    }
    memcpy(p, m->db.b, sizeof m->db.b);
    put_le64(p + 16, m->txid);
    put_le64(p + 24, m->outcome.hash);
    put_le64(p + 32, m->outcome.digest);
    put_le32(p + 40, m->is_answer);
    buf_added(out, OUTCOME_MESSAGE_BYTES);
    return 0;
}

int outcome_message_decode(const void *bytes, size_t len,
                           struct outcome_message *m)
{
    const uint8_t *p = bytes;

    if (len != OUTCOME_MESSAGE_BYTES || get_le32(p + 40) > 1) {
        return ERR_CORRUPT;
    }
    memcpy(m->db.b, p, sizeof m->db.b);
    m->txid = get_le64(p + 16);
    m->outcome.hash = get_le64(p + 24);
    m->outcome.digest = get_le64(p + 32);
    m->is_answer = get_le32(p + 40) == 1;
    return 0;
}
