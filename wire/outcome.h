/* MESSAGE_OUTCOME: which transaction took a database to a given txid?
 *
 * A node asks its peers when it has skipped that part of the log. The layout is
 * in FORMATS.md. Pure functions over bytes. */
#ifndef WIRE_OUTCOME_H
#define WIRE_OUTCOME_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define OUTCOME_MESSAGE_BYTES 44u

/* One accepted transaction. */
struct outcome {
    uint64_t hash;   /* The hash of the position after the transaction. */
    uint64_t digest; /* The outcome_digest() of its token. */
};

struct outcome_message {
    struct uuid db;
    uint64_t txid;
    bool is_answer;
    struct outcome outcome; /* A question leaves this zero. */
};

/* Returns a 64-bit hash of `token` that is the same on every node. */
uint64_t outcome_digest(const struct token *token);

/* Appends to `out`. Returns 0 or out->err. */
int outcome_message_encode(const struct outcome_message *m, struct buf *out);

/* Returns 0 or ERR_CORRUPT. */
int outcome_message_decode(const void *bytes, size_t len,
                           struct outcome_message *m);

#endif
