/* How many bytes may be in flight to a peer, so that the link is busy and its
 * queues are short.
 *
 * TCP fills every buffer on its path, and a small message then waits behind all
 * of them. The window instead follows the delay, like TCP Vegas: it is the
 * amount that the link carries in its shortest round trip plus
 * WINDOW_DELAY_US. Until a queue forms, it doubles with every round trip.
 *
 * These functions are pure. */
#ifndef CONSENSUS_WINDOW_H
#define CONSENSUS_WINDOW_H

#include <stdint.h>

/* Queues in both directions must leave time to renew a lease of 0.3 s. */
#define WINDOW_DELAY_US 40000u
#define WINDOW_BYTES_MIN ((uint64_t)16 << 10)
#define WINDOW_BYTES_FIRST ((uint64_t)64 << 10)
#define WINDOW_BYTES_MAX ((uint64_t)16 << 20)
/* What was measured expires after one or two such periods without use. */
#define WINDOW_PERIOD_US 5000000u

struct window {
    uint64_t bytes;
    uint64_t base_us;   /* The round trip without queues, or 0 if unknown. */
    uint64_t period_us; /* The start of the current period. */
    uint64_t peak;      /* The most bytes in flight during that period. */
    bool at_floor;      /* The last sample allowed only the smallest size. */
    bool full;          /* Data has waited for it during that period. */
};

/* What the confirmation of some bytes has shown. */
struct window_sample {
    uint64_t confirmed;     /* The number of those bytes. */
    uint64_t in_flight;     /* The bytes in flight when the last one left. */
    uint64_t round_trip_us; /* The time from then to the confirmation. */
    uint64_t recent_us;     /* The shortest recent round trip, or 0. */
    unsigned peers;         /* This many peers may share the uplink. */
};

void window_init(struct window *w, uint64_t now_us);

/* Records that `in_flight` bytes are unconfirmed, and whether more wait. */
void window_use(struct window *w, uint64_t in_flight, bool full);

void window_adjust(struct window *w, const struct window_sample *s);

/* Call this regularly. */
void window_tick(struct window *w, uint64_t now_us);

#endif
