/* MESSAGE_VISIBLE: how nodes let writers wait for the copies that are read.
 *
 * The message is a list of records of 28 bytes (FORMATS.md). These
 * functions do no I/O. */
#ifndef WIRE_VISIBLE_H
#define WIRE_VISIBLE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define VISIBLE_BYTES 28u
#define VISIBLE_RECORDS_MAX 4096u

/* A receiver ignores a kind that it does not know. */
enum visible_kind : uint32_t {
    VISIBLE_PROGRESS, /* The sender's file shows the txid `value`. */
    VISIBLE_JOIN,     /* The same, and writers are to wait for that file. */
    VISIBLE_LEAVE,    /* Writers are no longer to wait for it. */
    VISIBLE_EXPELLED, /* The sender no longer waits for the txid `value`. */
    VISIBLE_QUERY,    /* The receiver is to repeat its JOIN. */
    VISIBLE_PAUSE,    /* Writers are to pause for `value` microseconds. */
    /* These concern the whole node, and name no database. */
    VISIBLE_QUERY_ALL, /* The receiver is to repeat every JOIN, and EAGER. */
    VISIBLE_EAGER /* `value` is 1 while writers wait for the sender at all. */
};

struct visible {
    struct uuid db;
    uint64_t value;
    enum visible_kind kind;
};

/* Appends one record. Returns 0 or out->err. */
int visible_encode(const struct visible *v, struct buf *out);

/* Returns the number of records, or ERR_CORRUPT. */
int visible_count(size_t len);

/* Decodes record `i` of a list whose length visible_count has accepted. */
void visible_decode(const void *bytes, unsigned i, struct visible *out);

#endif
