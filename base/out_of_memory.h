/* Where a node cannot go on without memory.
 *
 * What the log has accepted is applied on every node, or they would differ, and
 * a write or a message that Raft has asked for cannot be left out. So the
 * process ends, with a line that says so: it has lost nothing, and reads the
 * log again when it is started. */
#ifndef BASE_OUT_OF_MEMORY_H
#define BASE_OUT_OF_MEMORY_H

#include <stdlib.h>

void out_of_memory(size_t bytes) __attribute__((noreturn));

/* Zeroed; never NULL. Freed with free(). */
void *must_alloc(size_t size) __attribute__((returns_nonnull));
/* As realloc(); never NULL. */
void *must_grow(void *old, size_t size) __attribute__((returns_nonnull));

#endif
