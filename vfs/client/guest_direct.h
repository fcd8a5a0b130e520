/* A session's side of the turns that writers pass to each other
 * (vfs/shared/turn_word.h and chain_buffer.h). */
#ifndef VFS_GUEST_DIRECT_H
#define VFS_GUEST_DIRECT_H

#include "vfs/client/guest_client.h"

/* Maps the chain buffer that the node has sent. The descriptor is taken. */
void guest_direct_map(struct guest_client *c, int fd);
void guest_direct_unmap(struct guest_client *c);

/* Makes c->offer from the chain buffer. Returns false if that fails. */
bool guest_direct_accept(struct guest_client *c, uint64_t ticket);
/* Waits briefly for a turn without asking the node. Returns true if c->offer
 * holds one. */
bool guest_direct_reserve(struct guest_client *c);

/* Proposes through the chain buffer and passes the turn. Returns 0; ERR_FULL if
 * the transaction must go through the socket; or ERR_CLOSED if the session has
 * lost its turn and nothing was proposed. */
[[nodiscard]] int guest_direct_propose(struct guest_client *c,
                                       const struct proposal *p);

#endif
