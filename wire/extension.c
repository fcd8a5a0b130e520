#include "wire/extension.h"

#include "base/bytes.h"
#include "base/err.h"

#define SUBTYPE_BYTES 2
#define FEATURES_BYTES 8

int extension_begin(enum extension_subtype subtype, struct buf *out)
{
    uint8_t bytes[SUBTYPE_BYTES];

    put_le16(bytes, subtype);
    return buf_append(out, bytes, sizeof bytes);
}

int extension_decode(const void *bytes, size_t len, struct extension *out)
{
    const uint8_t *at = bytes;

    if (len < SUBTYPE_BYTES) {
        return ERR_CORRUPT;
    }
    *out = (struct extension){get_le16(at), at + SUBTYPE_BYTES,
                              len - SUBTYPE_BYTES};
    return 0;
}

int extension_encode_features(uint64_t features, struct buf *out)
{
    uint8_t bytes[FEATURES_BYTES];

    put_le64(bytes, features);
    (void)extension_begin(EXTENSION_FEATURES, out);
    return buf_append(out, bytes, sizeof bytes);
}

int extension_decode_features(const void *body, size_t len, uint64_t *features)
{
    if (len < FEATURES_BYTES) {
        return ERR_CORRUPT;
    }
    *features = get_le64(body);
    return 0;
}
