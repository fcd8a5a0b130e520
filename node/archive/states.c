#include "node/archive/states.h"

#include "base/bytes.h"

#define ITEM_BYTES sizeof(uint32_t)

void states_clear(struct states *r)
{
    buf_close(&r->checksums);
    *r = (struct states){0};
}

void states_add(struct states *r, uint64_t point, uint64_t checksum)
{
    uint8_t item[ITEM_BYTES];

    if (point == r->last) {
        return;
    }
    if (r->last == 0 || point != r->last + 1) {
        states_clear(r);
        buf_init(&r->checksums, STATES_MAX * ITEM_BYTES);
        r->first = point;
    }
    r->last = point;
    put_le32(item, (uint32_t)checksum);
    (void)buf_append(&r->checksums, item, sizeof item);
}

void states_forget_before(struct states *r, uint64_t point)
{
    if (point > r->last || r->checksums.err != 0) {
        states_clear(r);
    } else if (point > r->first) {
        buf_consume(&r->checksums, (point - r->first) * ITEM_BYTES);
        r->first = point;
    }
}

enum state_verdict states_compare(const struct states *r, uint64_t point,
                                  uint64_t checksum)
{
    if (point < r->first) {
        return STATE_EARLIER;
    }
    if (point - r->first >= r->checksums.len / ITEM_BYTES) {
        return STATE_LATER;
    }
    return get_le32(r->checksums.data + (point - r->first) * ITEM_BYTES) ==
                   (uint32_t)checksum
               ? STATE_SAME
               : STATE_DIFFERENT;
}
