/* What `marmot restore` and the node agree on for a staged restore. */
#ifndef WIRE_RESTORE_H
#define WIRE_RESTORE_H

/* The node opens only a file whose name starts with this. It must never open a
 * live database directly, because closing it would drop the node's locks. */
#define RESTORE_FILE_PREFIX ".marmot-restore-"

#endif
