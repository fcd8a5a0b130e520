#include "wire/follower_address.h"

#include <string.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/extension.h"

int follower_address_encode(const struct follower_address *m, struct buf *out)
{
    const uint8_t flags = m->wants_reply;
    uint8_t count[sizeof m->followers];

    (void)extension_begin(EXTENSION_FOLLOWER_ADDRESS, out);
    (void)buf_append(out, &flags, sizeof flags);
    (void)buf_append(out, m->bind, strlen(m->bind) + 1);
    put_le32(count, m->followers);
    return buf_append(out, count, m->followers > 0 ? sizeof count : 0);
}

int follower_address_decode(const void *body, size_t len,
                            struct follower_address *out)
{
    const char *bytes = body;
    size_t end;

    if (len < 2 || memchr(bytes + 1, '\0', MIN(len - 1, ADDRESS_MAX)) == NULL) {
        return ERR_CORRUPT;
    }
    *out = (struct follower_address){.wants_reply = (bytes[0] & 1) != 0};
    memcpy(out->bind, bytes + 1, strlen(bytes + 1));
    end = 1 + strlen(out->bind) + 1;
    if (len >= end + sizeof out->followers) {
        out->followers = get_le32((const uint8_t *)body + end);
    }
    return 0;
}
