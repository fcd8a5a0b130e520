/* A transaction over several databases: none is committed before all can be.
 *
 * SQLite commits them one after the other, and in WAL mode has no way back from
 * the first when the second fails. So before the first one is proposed, the
 * node is asked about each of the others that the same connection has locked.
 * What may come between then is the death of a node or a link, no other writer.
 */
#ifndef VFS_GUEST_ATTACHED_H
#define VFS_GUEST_ATTACHED_H

#include "vfs/client/guest_client.h"

/* The write lock was taken, and given back. */
void guest_attached_begin(struct guest_client *c);
void guest_attached_end(struct guest_client *c);

/* `c` is about to propose. 0: all others can follow; otherwise an error of
 * guest_client_propose, and nothing has been proposed. */
int guest_attached_confirm(struct guest_client *c);

/* Returns the SQLite code for a write of `c` that ended with `rc`. A failure
 * becomes MARMOT_IOERR_PARTIAL if another database was committed before. */
int guest_attached_code(const struct guest_client *c, int rc);

#endif
