#include "wire/page_patch.h"

#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/page.h"

/* An edit has three u16: how many new bytes follow, and the offset and number
 * of the previous bytes that come after those. All count in steps. */
#define EDIT_BYTES 6u
#define STEP 2u /* The size of a cell pointer. */
#define MATCH_BYTES 8u

struct images {
    const uint8_t *before, *image;
    uint32_t size;
};

static bool matches(const struct images *p, uint32_t at, uint32_t from)
{
    return from <= p->size - MATCH_BYTES &&
           get_le64(p->image + at) == get_le64(p->before + from);
}

/* Finds previous bytes that equal those at `at`. They are in the same place, or
 * at most two pointers away from where the last match would continue. */
static bool find_match(const struct images *p, uint32_t at, uint32_t next,
                       uint32_t *from)
{
    const uint32_t places[] = {
        at, next, next - STEP, next + STEP, next - 2 * STEP, next + 2 * STEP};

    for (unsigned i = 0; i < sizeof places / sizeof *places; i++) {
        if (matches(p, at, places[i])) {
            *from = places[i];
            return true;
        }
    }
    return false;
}

static uint32_t match_length(const struct images *p, uint32_t at, uint32_t from)
{
    const uint8_t *a = p->image + at, *b = p->before + from;
    uint32_t most = p->size - (at > from ? at : from), n = 0;

    while (n + 32 <= most && memcmp(a + n, b + n, 32) == 0) {
        n += 32;
    }
    while (n < most && memcmp(a + n, b + n, STEP) == 0) {
        n += STEP;
    }
    return n;
}

size_t page_patch_encode(const uint8_t *before, const uint8_t *image,
                         uint32_t page_size, uint8_t *out)
{
    const struct images p = {before, image, page_size};
    uint32_t done = 0, next = 0;
    size_t len = 0;

    while (done < page_size) {
        size_t room = page_patch_max(page_size) - len;
        uint32_t fresh = 0, from = 0, kept = 0;

        for (; done + fresh < page_size; fresh += STEP) {
            if (EDIT_BYTES + fresh > room) {
                return 0;
            }
            if (done + fresh + MATCH_BYTES <= page_size &&
                find_match(&p, done + fresh, next + fresh, &from)) {
                kept = match_length(&p, done + fresh, from);
                break;
            }
        }
        if (EDIT_BYTES + fresh > room) {
            return 0;
        }
        put_le16(out + len, (uint16_t)(fresh / STEP));
        put_le16(out + len + 2, (uint16_t)(from / STEP));
        put_le16(out + len + 4, (uint16_t)(kept / STEP));
        memcpy(out + len + EDIT_BYTES, image + done, fresh);
        len += EDIT_BYTES + fresh;
        done += fresh + kept;
        next = from + kept;
    }
    return len;
}

int page_patch_apply(const uint8_t *patch, size_t len, uint8_t *image,
                     uint32_t page_size)
{
    uint8_t before[PAGE_SIZE_MAX];
    uint32_t done = 0;

    memcpy(before, image, page_size);
    while (len >= EDIT_BYTES) {
        uint32_t fresh = get_le16(patch) * STEP;
        uint32_t from = get_le16(patch + 2) * STEP;
        uint32_t kept = get_le16(patch + 4) * STEP;

        if (fresh > len - EDIT_BYTES || from + kept > page_size ||
            done + fresh + kept > page_size) {
            return ERR_CORRUPT;
        }
        memcpy(image + done, patch + EDIT_BYTES, fresh);
        memcpy(image + done + fresh, before + from, kept);
        done += fresh + kept;
        patch += EDIT_BYTES + fresh;
        len -= EDIT_BYTES + fresh;
    }
    return len == 0 && done == page_size ? 0 : ERR_CORRUPT;
}
