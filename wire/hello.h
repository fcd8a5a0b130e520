/* The first packet of either side of a connection between nodes. */
#ifndef WIRE_HELLO_H
#define WIRE_HELLO_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/ids.h"

#define WIRE_VERSION_MIN 1
#define WIRE_VERSION_MAX 2
#define HELLO_MAGIC "MARMOT-PEER"

struct hello {
    uint32_t version_min; /* of everything inside packets */
    /* The sender's version_release(). Release 1.3.0 sends WIRE_VERSION_MAX
     * instead, and earlier releases send 1. */
    uint32_t version_max;
    struct uuid cluster; /* none: this node has not learned it yet */
    struct uuid store;   /* of this node's store.db */
    uint64_t starts;     /* how often that store was opened */
    uint64_t node_id;
    uint32_t shards;
    uint8_t role;      /* enum node_role */
    uint64_t features; /* HELLO_*, and above them hello_remembers */
    char advertise[ADDRESS_MAX];
    /* The initial members as the flags name them, sorted by id, as text
     * "1,2,3/replica": nodes compare and refuse a difference. */
    char members[1024];
};

#define HELLO_STANDING 1u      /* it knows PACKET_STANDING */
#define HELLO_NEVER_LEADS 2u   /* The sender does not want to lead. */
#define HELLO_WRITE_THROUGH 4u /* The sender writes even as a replica. */
#define HELLO_FLAG_BITS 12

/* The last start that the sender knows of the store where it believes to be.
 * Somebody else may be at that address, so it says of which store: 24 bits of
 * that, 12 of the start's number and 16 of its mark. 0: none. */
static inline uint64_t hello_remembers(const struct uuid *store,
                                       uint64_t number, uint64_t mark)
{
    uint64_t which =
        (uint64_t)store->b[0] << 16 | (uint64_t)store->b[1] << 8 | store->b[2];

    return number == 0
               ? 0
               : (which << 28 | (number & 0xfff) << 16 | (mark & 0xffff))
                     << HELLO_FLAG_BITS;
}

/* Are these of one store and number, but not the same start? */
static inline bool hello_contradicts(uint64_t one, uint64_t other)
{
    one >>= HELLO_FLAG_BITS;
    other >>= HELLO_FLAG_BITS;
    return other != 0 && one >> 16 == other >> 16 && one != other;
}

/* Returns true if the sender of these `features` expects to reach `store`. */
static inline bool hello_is_for(uint64_t features, const struct uuid *store)
{
    return (features ^ hello_remembers(store, 1, 0)) >>
               (HELLO_FLAG_BITS + 28) ==
           0;
}

enum node_role { ROLE_VOTER = 1, ROLE_REPLICA = 2 };

/* Append it. Texts must be printable ASCII, node_id and shards set, the role
 * one of the above: otherwise ERR_CORRUPT or ERR_TOO_BIG, which stays in
 * out->err. Whether the ids are the right ones is for the reader to judge. */
int hello_encode(const struct hello *h, struct buf *out);

/* Returns 0; ERR_VERSION when no version is known to both sides; ERR_CORRUPT or
 * ERR_TOO_BIG. *h is untouched on failure. */
int hello_decode(const void *bytes, size_t len, struct hello *h);

#endif
