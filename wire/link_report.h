/* PACKET_LINK: what a node tells each peer twice a second about its links.
 *
 * FORMATS.md has the layout. These functions do no I/O. */
#ifndef WIRE_LINK_REPORT_H
#define WIRE_LINK_REPORT_H

#include <stddef.h>
#include <stdint.h>

#define LINK_REPORT_BYTES 24u

#define LINK_WITNESS 1u   /* The sender hosts no database. */
#define LINK_UNFIT 2u     /* The sender stops or cannot write its log. */
#define LINK_FRAGMENTS 4u /* The sender reads the packets of wire/bulk.h. */

struct link_report {
    uint64_t sent_us; /* The time is on the sender's clock. */
    /* The `sent_us` of the receiver's last report, plus the time since that
     * report arrived. It is 0 if no report has arrived. */
    uint64_t echo_us;
    /* The sender hears this many members of each kind, counting itself. */
    uint16_t voters, replicas;
    uint16_t flags; /* Unknown LINK_* bits are ignored. */
    /* The receiver may repeat itself this many times less often. */
    uint16_t stretch;
};

void link_report_encode(const struct link_report *r,
                        uint8_t out[LINK_REPORT_BYTES]);

/* Returns 0 or ERR_CORRUPT. Bytes after the known fields are ignored. */
int link_report_decode(const void *bytes, size_t len, struct link_report *out);

#endif
