/* EXTENSION_FOLLOWER_ADDRESS: where a member serves followers, and how many
 * (FORMATS.md). */
#ifndef WIRE_FOLLOWER_ADDRESS_H
#define WIRE_FOLLOWER_ADDRESS_H

#include "base/buf.h"
#include "base/limits.h"

struct follower_address {
    bool wants_reply;
    char bind[ADDRESS_MAX]; /* The sender's -bind-follow, or "" for none. */
    uint32_t followers;     /* The sender serves this many. */
};

/* Appends the whole extension. Returns out->err. */
int follower_address_encode(const struct follower_address *m, struct buf *out);

/* Decodes the body, but does not parse the address. Bytes after it are left for
 * later releases. Returns 0 or ERR_CORRUPT. */
int follower_address_decode(const void *body, size_t len,
                            struct follower_address *out);

#endif
