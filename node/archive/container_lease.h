/* The lease of a single container. archiver.h has the functions that acquire
 * and release it. */
#ifndef NODE_ARCHIVE_CONTAINER_LEASE_H
#define NODE_ARCHIVE_CONTAINER_LEASE_H

#include "archive/storage.h"

/* Sets *out to false if another container has taken the lease. It blocks, and
 * returns 0 or the storage's error. */
int container_lease_is_own(struct storage *s, bool *out);
/* Returns true if the previous container is known to have lost nothing. */
bool container_lease_follows_clean_stop(void);

#endif
