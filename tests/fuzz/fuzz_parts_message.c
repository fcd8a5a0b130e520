/* EXTENSION_PARTS: an accepted message survives encoding and decoding. */
#include "base/limits.h"
#include "tests/fuzz/fuzz.h"
#include "wire/extension.h"
#include "wire/parts_message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct parts_message m, again;
    struct extension e;
    struct buf out;

    if (parts_message_decode(data, size, &m) != 0) {
        return 0;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    CHECK(parts_message_encode(&m, &out) == 0);
    CHECK(extension_decode(out.data, out.len, &e) == 0);
    CHECK(parts_message_decode(e.body, e.len, &again) == 0);
    CHECK(parts_id_equal(&m.id, &again.id) && m.offset == again.offset &&
          m.size == again.size && m.state == again.state && m.len == again.len);
    buf_close(&out);
    return 0;
}
