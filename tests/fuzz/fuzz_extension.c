/* MESSAGE_EXTENSION: a message that decodes must encode to the same bytes. */
#include "tests/fuzz/fuzz.h"
#include "wire/extension.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct extension e;
    uint64_t features;
    struct buf out;

    if (extension_decode(data, size, &e) != 0) {
        return 0;
    }
    buf_init(&out, size);
    if (e.subtype == EXTENSION_FEATURES &&
        extension_decode_features(e.body, e.len, &features) == 0) {
        CHECK(extension_encode_features(features, &out) == 0);
        e.body += sizeof features;
        e.len -= sizeof features;
    } else {
        CHECK(extension_begin(e.subtype, &out) == 0);
    }
    CHECK(buf_append(&out, e.body, e.len) == 0);
    check_equal(&out, data, size);
    buf_close(&out);
    return 0;
}
