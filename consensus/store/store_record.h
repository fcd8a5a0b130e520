/* A record of store.ring (docs/FORMATS.md): some writes of the log, as bytes.
 *
 * Pure. What is not a whole record of its place and time is told apart from
 * one: what a power cut has torn, and what was there before. */
#ifndef CONSENSUS_STORE_STORE_RECORD_H
#define CONSENSUS_STORE_STORE_RECORD_H

#include "consensus/store/store.h"

#define RECORD_HEADER_BYTES 32u
#define RECORD_WRITE_BYTES 28u /* of an entry, without its data */

struct record_place {
    uint64_t starts; /* of the store, when it was written */
    uint64_t block;  /* since then */
};

/* Is it a write that a record can have? */
bool record_takes(const struct store_write *w);
/* What it adds to a record. */
size_t record_bytes(const struct store_write *w);

/* Writes that record_takes, to `out`, which has room. Returns the length. */
size_t record_encode(const struct record_place *place,
                     const struct list *writes, uint8_t *out);

/* Returns true if the RECORD_HEADER_BYTES at `bytes` name this place, whether
 * or not the rest of the record is valid. */
bool record_begins(const struct record_place *place, const uint8_t *bytes);

/* The length of the record that `bytes` begins with, or 0: there is none of
 * that place. */
size_t record_length(const struct record_place *place, const uint8_t *bytes,
                     size_t len);

/* Hand over its writes, one entry each, until one returns an SQLite code that
 * is not 0. Returns that, or SQLITE_CORRUPT. */
int record_decode(const uint8_t *record, size_t len,
                  int (*take)(void *data, const struct store_write *w),
                  void *data);

#endif
