/* The memory of a chain buffer, in place of node/sessions/chain_memory.c. It
 * lasts while the node, a session or a message holds a reference. */
#ifndef TESTS_SIM_CHAIN_MEMORY_H
#define TESTS_SIM_CHAIN_MEMORY_H

#include "vfs/shared/chain_buffer.h"

/* Adds a reference, and returns `b`. */
struct chain_buffer *chain_memory_hold(struct chain_buffer *b);
/* Removes a reference, unless `b` is NULL. */
void chain_memory_drop(struct chain_buffer *b);

#endif
