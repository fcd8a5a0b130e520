/* Relates the node's clocks to the program's.
 *
 * The node publishes deadlines and freshness as times on its own clocks. A time
 * namespace can shift the clocks of either process, so each
 * session measures the difference when it connects. The estimate of the boot
 * clock is never behind the node's: a lease seems to end earlier, and a file
 * seems older, by at most the duration of the measurement. */
#ifndef VFS_CLIENT_GUEST_CLOCK_H
#define VFS_CLIENT_GUEST_CLOCK_H

#include <stdint.h>

#include "vfs/shared/slot_word.h"

/* Returns what to add to the program's clocks, modulo 2^64, to get the node's.
 * The node read `node` after the program's `asked` and before `answered`. */
static inline struct slot_clocks guest_clock_offsets(
    struct slot_clocks asked, struct slot_clocks node,
    struct slot_clocks answered)
{
    uint64_t offset_us = node.us - asked.us;

    /* Times on this clock are short, and only pace the writers. */
    return (struct slot_clocks){
        .us = offset_us <= answered.us - asked.us ? 0 : offset_us,
        .boot_us = node.boot_us - asked.boot_us};
}

/* Converts a past time on the node's boot clock, given the program's `now_us`.
 * Returns 0 for 0, and for a time that is not in the program's past. */
static inline uint64_t guest_clock_past_us(struct slot_clocks offsets,
                                           uint64_t node_us, uint64_t now_us)
{
    uint64_t own_us = node_us - offsets.boot_us;

    return node_us != 0 && own_us <= now_us ? own_us : 0;
}

#endif
