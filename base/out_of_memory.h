/* Allocations that a node cannot continue without.
 *
 * Every node must apply what the log has accepted, or the nodes would diverge.
 * A write or a message that Raft has requested cannot be skipped either. So if
 * memory runs out, the process logs the cause and exits. No data is lost,
 * because the node replays the log when it restarts. */
#ifndef BASE_OUT_OF_MEMORY_H
#define BASE_OUT_OF_MEMORY_H

#include <stdlib.h>

void out_of_memory(size_t bytes) __attribute__((noreturn));

/* Returns zeroed memory, never NULL. Release it with free(). */
void *must_alloc(size_t size) __attribute__((returns_nonnull));
/* As realloc(); never NULL. */
void *must_grow(void *old, size_t size) __attribute__((returns_nonnull));

#endif
