/* The body of EXTENSION_ARCHIVE: the sender's place in the archive's index, and
 * any number of offers to archive a database (FORMATS.md). Pure. */
#ifndef WIRE_ARCHIVED_H
#define WIRE_ARCHIVED_H

#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define ARCHIVE_PLACE_BYTES 41u
#define ARCHIVED_BYTES 74u

struct archive_place {
    uint64_t url; /* It is a hash of -archive. */
    /* The sender's cluster continues this record. All are 0 if it has none. */
    uint64_t timeline, depth, number, checksum;
    bool is_failing; /* The sender cannot read or write the index. */
};

enum archive_offer : uint8_t {
    OFFER_NONE, /* The node has no usable copy. */
    OFFER_WEAK, /* It has failed recently, or would need a full file. */
    OFFER_GOOD
};

/* The newest state of a database that the index has. */
struct archived_state {
    uint64_t next_txid; /* It is the state's txid plus 1, or 0 for no state. */
    uint64_t history, checksum;
    int64_t time_ms;
};

struct archived {
    struct uuid db;
    /* If it is not 0, the sender has long waited for the upload of this txid.
     */
    uint64_t overdue;
    /* The sender saw the first commit after `point` at this time; or 0. */
    uint64_t point;
    int64_t since_ms;
    enum archive_offer offer;
    bool asks; /* The receiver should answer with its own offer. */
    struct archived_state state;
};

/* The encoders append, and return 0 or out->err. The decoders read the fixed
 * number of bytes, and return 0 or ERR_CORRUPT. */
int archive_place_encode(const struct archive_place *place, struct buf *out);
int archive_place_decode(const uint8_t *bytes, struct archive_place *out);
int archived_encode(const struct archived *report, struct buf *out);
int archived_decode(const uint8_t *bytes, struct archived *out);

#endif
