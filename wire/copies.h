/* MESSAGE_COPIES: which databases of the packet's group a node keeps, and how
 * far its files are.
 *
 * One after the other, 40 bytes each, little-endian:
 *
 *   0  uuid      database
 *  16  position  of the file: u64 txid, u64 hash
 *  32  u32       lag_ms
 *  36  u32       enum copy_state
 *
 * Pure. */
#ifndef WIRE_COPIES_H
#define WIRE_COPIES_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"

#define COPY_BYTES 40u

enum copy_state {
    COPY_READY = 0, /* it follows the group */
    COPY_COMING,    /* it is being fetched, or looked for in the log */
    COPY_REFUSED    /* the file must not be used */
};

struct copy_report {
    struct uuid db;
    struct position position; /* of the file */
    uint32_t lag_ms; /* It has all older commits. UINT32_MAX means unknown. */
    uint32_t state;  /* enum copy_state */
};

/* One more at the end of the list. Returns 0 or out->err. */
int copy_encode(const struct copy_report *c, struct buf *out);

/* How many there are; ERR_CORRUPT when it is no such list, or has more than a
 * group can have. */
int copies_count(const void *bytes, size_t len);

/* Number `i` of a list that was counted. */
void copy_decode(const void *bytes, unsigned i, struct copy_report *out);

#endif
