/* The messages of followers and sources: what is accepted is encoded the same
 * way, and its body can be read. */
#include "follow/message.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct follower_message m;
    struct piece entry;
    struct buf out;
    size_t offset = 0;

    if (follower_message_decode(data, size, &m) != 0) {
        return 0;
    }
    buf_init(&out, size);
    CHECK(follower_message_encode(&m, &out) == 0);
    check_equal(&out, data, size);
    while (m.type == FOLLOWER_COMMITS &&
           follower_body_next_entry(&m, &offset, &entry)) {
        CHECK(offset <= m.len);
    }
    (void)follower_body_has_page(&m, m.state.pages);
    buf_close(&out);
    return 0;
}
