/* The pages that in-flight transactions have changed and the local file lacks.
 * The overlay has the newest image of each, as in struct session_chain. A
 * zeroed overlay is empty. */
#ifndef REPLICATION_OVERLAY_H
#define REPLICATION_OVERLAY_H

#include <stdint.h>

#include "base/limits.h"
#include "wire/session.h"

struct overlay {
    uint32_t page_size;
    uint32_t count, capacity;
    uint8_t numbers[4 * CHAIN_PAGES_MAX]; /* little-endian */
    uint64_t hashes[CHAIN_PAGES_MAX];
    uint64_t txids[CHAIN_PAGES_MAX]; /* The last txid to change each page. */
    uint8_t *images;
};

/* Adds the pages of transaction `txid`; `hashes` has the page_hash() of each.
 * Returns false if they do not all fit. No transaction may then build on the
 * overlay. */
bool overlay_add(struct overlay *o, const struct session_propose *m,
                 const uint64_t *hashes, uint64_t txid);
/* Drops the pages of transactions up to `txid`, which the file now has. */
void overlay_forget(struct overlay *o, uint64_t txid);
/* Returns the page number at the 0-based index `i`. */
uint32_t overlay_number(const struct overlay *o, uint32_t i);
/* Returns the image, which is borrowed until the next change, or NULL if the
 * page must be read from the file. */
const uint8_t *overlay_get(const struct overlay *o, uint32_t number);
/* Empties the overlay and frees its memory. */
void overlay_clear(struct overlay *o);

#endif
