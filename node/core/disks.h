/* The disks of the Raft log and the databases, examined once a second in a
 * thread. */
#ifndef NODE_CORE_DISKS_H
#define NODE_CORE_DISKS_H

#include <stddef.h>

#include "pane/pane.h"

struct node;

/* Release the result with free(). */
struct disks *disks_new(void);

void disks_tick(struct node *n);

/* Returns the disks of the last examination, and their number in *count. */
const struct pane_disk *disks_found(const struct node *n, unsigned *count);

/* Returns 0, or -ENOSPC or -EROFS with a message if the disk of a database
 * takes no writes. */
int disks_error(const struct node *n, char *why, size_t size);

#endif
