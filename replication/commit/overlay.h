/* Pages that transactions on their way have changed, and the local file lacks:
 * the newest image of each, laid out as SESSION_CHAIN sends them. All zeros is
 * an empty one. */
#ifndef REPLICATION_OVERLAY_H
#define REPLICATION_OVERLAY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "wire/session.h"

struct overlay {
    uint32_t page_size;
    uint32_t count, capacity;
    uint8_t numbers[4 * CHAIN_PAGES_MAX]; /* little-endian */
    uint64_t hashes[CHAIN_PAGES_MAX];
    uint64_t txids[CHAIN_PAGES_MAX]; /* that changed each last */
    uint8_t *images;
};

/* Add the pages of transaction `txid`, whose page_hash are `hashes`. False:
 * there is no room for all of them, and nothing may be built on it any more. */
bool overlay_add(struct overlay *o, const struct session_propose *m,
                 const uint64_t *hashes, uint64_t txid);
/* The file has all up to `txid`. */
void overlay_forget(struct overlay *o, uint64_t txid);
/* The number of its page `i`, from 0 on. */
uint32_t overlay_number(const struct overlay *o, uint32_t i);
/* NULL: the file has it. Borrowed until the next change. */
const uint8_t *overlay_get(const struct overlay *o, uint32_t number);
/* It is empty then, and holds no memory. */
void overlay_clear(struct overlay *o);

#endif
