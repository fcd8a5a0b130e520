/* Keeps the node of a connected application off an empty mount point. Its unit
 * does not require the application's mounts, so it can start without them. */
#ifndef NODE_CORE_MOUNTS_H
#define NODE_CORE_MOUNTS_H

#include <stddef.h>

struct options;

/* Returns true, with the remedy in `why`, if the node has applications, and the
 * resolved `path` is on a file system of /etc/fstab that is known not to be
 * mounted. */
bool mounts_lack(const struct options *o, const char *path, char *why,
                 size_t size);

#endif
