#include "wire/session_propose.h"

#include <stdckdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/limits.h"
#include "wire/page.h"

void session_propose_put(uint8_t *p, const struct session_propose *r)
{
    put_le32(p, r->page_size);
    put_le32(p + 4, r->db_pages);
    put_le32(p + 8, r->count);
    put_le32(p + 12, r->number);
    put_le32(p + 16, r->last);
    put_le64(p + 20, r->sequence);
}

/* Checks the counts of a PROPOSE against each other and against its length. */
static int check_propose(const struct session_propose *r, size_t tail)
{
    uint32_t images;

    if (!page_size_valid(r->page_size)) {
        return ERR_CORRUPT;
    }
    if (ckd_mul(&images, r->count, r->page_size) || images > PART_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    if (tail != images + 4u * (uint64_t)r->count) {
        return ERR_CORRUPT;
    }
    if (r->last) {
        return page_number_valid(r->db_pages) ? 0 : ERR_CORRUPT;
    }
    return r->count > 0 && r->db_pages == 0 ? 0 : ERR_CORRUPT;
}

int session_propose_get(const uint8_t *p, size_t tail,
                        struct session_propose *r)
{
    uint32_t last = get_le32(p + 16);
    int rc = last > 1 ? ERR_CORRUPT : 0;

    r->last = last == 1;
    r->page_size = get_le32(p);
    r->db_pages = get_le32(p + 4);
    r->count = get_le32(p + 8);
    r->number = get_le32(p + 12);
    r->sequence = get_le64(p + 20);
    r->numbers = p + SESSION_PROPOSE_BYTES;
    if (rc == 0) {
        rc = check_propose(r, tail);
    }
    if (rc != 0) {
        return rc;
    }
    r->images = r->numbers + 4u * (size_t)r->count;
    for (uint32_t i = 0; i < r->count; i++) {
        if (!page_number_valid(get_le32(r->numbers + 4u * (size_t)i))) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}
