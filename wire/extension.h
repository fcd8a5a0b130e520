/* MESSAGE_EXTENSION: a 16-bit subtype and a body (FORMATS.md).
 *
 * All packet kinds of node messages are in use, so every new message is a
 * subtype. A receiver ignores subtypes that it does not know. */
#ifndef WIRE_EXTENSION_H
#define WIRE_EXTENSION_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

/* A number is never reused. */
enum extension_subtype : uint16_t {
    EXTENSION_FEATURES = 1,  /* It has all feature bits of the sender. */
    EXTENSION_FILES = 2,     /* wire/file_message.h */
    EXTENSION_SINGLETON = 4, /* wire/singleton_report.h */
    EXTENSION_WRITING = 6,   /* node/cluster/lock_delay.c */
    EXTENSION_ARCHIVE = 9,   /* wire/archived.h */
    EXTENSION_FOLLOWER_ADDRESS = 10, /* wire/follower_address.h */
    EXTENSION_PARTS = 11,            /* wire/parts_message.h */
    EXTENSION_LOCK_HOLDER = 12,      /* wire/lock_holder.h */
};

struct extension {
    enum extension_subtype subtype;
    const uint8_t *body; /* It is borrowed from the packet. */
    size_t len;
};

/* Appends the subtype; the caller appends the body. Returns out->err. */
int extension_begin(enum extension_subtype subtype, struct buf *out);

/* Accepts any subtype. Returns 0 or ERR_CORRUPT. */
int extension_decode(const void *bytes, size_t len, struct extension *out);

/* Appends a whole EXTENSION_FEATURES message. Returns out->err. */
int extension_encode_features(uint64_t features, struct buf *out);

/* Decodes the body of that message. Bytes after the first 64 bits are left for
 * later releases. Returns 0 or ERR_CORRUPT. */
int extension_decode_features(const void *body, size_t len, uint64_t *features);

#endif
