/* EXTENSION_PARTS: nodes announce and copy the parts files of large
 * transactions (node/large/large.h). FORMATS.md has the layout. These functions
 * do no I/O. */
#ifndef WIRE_PARTS_MESSAGE_H
#define WIRE_PARTS_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define PARTS_DATA_BYTES_MAX (3u << 20)

/* Names one attempt of one transaction. */
struct parts_id {
    struct uuid db;
    uint64_t txid; /* The transaction gets this txid if it is accepted. */
    uint64_t key;  /* This is a hash of its token. */
};

enum parts_message_kind {
    PARTS_REPORT, /* The sender has the first `offset` bytes of the file. */
    PARTS_ASK,    /* The sender wants `size` bytes from `offset` on. */
    PARTS_DATA    /* The file has `data` at `offset`. */
};

enum parts_state {
    PARTS_WRITING,  /* The file is incomplete, or not synced yet. */
    PARTS_COMPLETE, /* The whole file survives a power cut. */
    PARTS_FAILED,   /* The node cannot store the file. */
    PARTS_ABORTED   /* The proposer has never sent the entry, and never will. */
};

struct parts_message {
    enum parts_message_kind kind;
    struct parts_id id;
    uint64_t offset;
    uint64_t size; /* In a report, this is the file's final size, or 0. */
    /* The next four fields belong to a report. */
    enum parts_state state;
    bool is_proposer;     /* The sender awaits the transaction's verdict. */
    bool lacks_space;     /* The sender has no space to apply it. */
    uint64_t apply_bytes; /* A host needs this much space to apply it. */
    const uint8_t *data;  /* It is borrowed. */
    size_t len;
};

struct parts_id parts_id_of(const struct uuid *db, uint64_t txid,
                            const struct token *token);
bool parts_id_equal(const struct parts_id *a, const struct parts_id *b);

/* Appends a whole MESSAGE_EXTENSION. Returns 0 or out->err. */
int parts_message_encode(const struct parts_message *m, struct buf *out);
/* Decodes its body. Returns 0, ERR_CORRUPT or ERR_TOO_BIG. */
int parts_message_decode(const void *body, size_t len,
                         struct parts_message *out);

#endif
