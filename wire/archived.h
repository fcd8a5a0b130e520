/* MESSAGE_ARCHIVED: a list of reports about databases, each saying how far the
 * archive is and whether the sender can write it (docs/FORMATS.md). Pure. */
#ifndef WIRE_ARCHIVED_H
#define WIRE_ARCHIVED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define ARCHIVED_BYTES 104u
#define ARCHIVE_CLAIMS 128u

enum archive_offer {
    OFFER_NONE, /* The node has no usable copy. */
    OFFER_WEAK, /* It has failed recently, or would need a full file. */
    OFFER_GOOD
};

/* Points are the numbers in the names of LTX files: txid + 1. */
struct archive_progress {
    /* The newest file covers first..point. `point` is 0 if there is none. */
    uint64_t first, point;
    uint8_t level;
    uint64_t checksum;
    int64_t time_ms;
    /* The next file of level 0 or 1 follows this point. If they are 0, the next
     * file must be a full one. */
    uint64_t after[2];
    /* Each level has this many files since the last file of a higher level. */
    uint8_t files[2];
    int64_t full_ms;  /* The newest full file has this time. */
    int64_t prune_ms; /* Nothing needs to be deleted before this time. */
    /* about.json has this counter, modulo ARCHIVE_CLAIMS. A cluster that has
     * taken its progress from a listing increments it before its first upload,
     * so a copy of that cluster knows that it must list again. */
    uint8_t claim;
    bool claimed; /* This cluster has set the counter. */
};

struct archived {
    struct uuid db;
    uint64_t place; /* It is a hash of the URL, the name and the history. */
    /* If it is not 0, the sender has long waited for this point. */
    uint64_t overdue;
    enum archive_offer offer;
    uint8_t branch; /* The progress is that of this branch of the history. */
    bool asks;      /* The receiver should answer with its own report. */
    bool known;     /* `progress` is valid. */
    struct archive_progress progress;
};

/* Appends one report. Returns 0 or out->err. */
int archived_encode(const struct archived *report, struct buf *out);

/* Decodes the ARCHIVED_BYTES at `bytes`. Returns 0 or ERR_CORRUPT. */
int archived_decode(const uint8_t *bytes, struct archived *out);

#endif
