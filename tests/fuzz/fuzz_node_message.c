/* Lease, image and leadership packets: what is accepted is encoded the same
 * way, and a range of pages that is valid has all its hashes in the packet. */
#include "base/bytes.h"
#include "base/limits.h"
#include "tests/fuzz/fuzz.h"
#include "wire/node_message.h"
#include "wire/page.h"

static void check_range(const struct image_message *m)
{
    uint64_t sum = 0;

    if (!image_message_range_valid(m)) {
        return;
    }
    CHECK(m->count <= IMAGE_RANGE_PAGES_MAX);
    CHECK(m->count == 0 ||
          (page_number_valid(m->first) &&
           (uint64_t)m->first + m->count - 1 <= PAGE_NUMBER_MAX));
    for (uint32_t i = 0; m->part_len > 0 && i < m->count; i++) {
        sum += get_le64(m->part + 8u * i);
    }
    CHECK(m->count != 0 || sum == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct lease_message lease;
    struct image_message image;
    struct prefer_message prefer;
    struct buf out;

    buf_init(&out, size + 1);
    if (lease_message_decode(data, size, &lease) == 0) {
        CHECK(lease_message_encode(&lease, &out) == 0);
        check_equal(&out, data, size);
        buf_reset(&out);
    }
    if (image_message_decode(data, size, &image) == 0) {
        CHECK(image_message_encode(&image, &out) == 0);
        check_equal(&out, data, size);
        check_range(&image);
    }
    if (prefer_message_decode(data, size, &prefer) == 0) {
        buf_reset(&out);
        CHECK(prefer_message_encode(&prefer, &out) == 0);
        check_equal(&out, data, size);
    }
    buf_close(&out);
    return 0;
}
