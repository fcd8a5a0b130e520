/* EXTENSION_LOCK_HOLDER: a node reports a transaction of its host that has held
 * a database's write lock for long (FORMATS.md). These functions do no I/O. */
#ifndef WIRE_LOCK_HOLDER_H
#define WIRE_LOCK_HOLDER_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define LOCK_PROGRAM_BYTES 64

struct lock_holder_message {
    struct uuid db;
    uint32_t held_ms;
    bool is_open;                     /* It still has the lock. */
    char program[LOCK_PROGRAM_BYTES]; /* Untrusted text for people. */
};

/* Appends the subtype and the body. Returns out->err. */
int lock_holder_encode(const struct lock_holder_message *m, struct buf *out);

/* Decodes the body. Returns 0 or ERR_CORRUPT. */
int lock_holder_decode(const void *body, size_t len,
                       struct lock_holder_message *out);

#endif
