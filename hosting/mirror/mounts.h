/* The mounts that decide which files a mirrored directory shows: those at and
 * above it, and those of the same file system below it. */
#ifndef HOSTING_MIRROR_MOUNTS_H
#define HOSTING_MIRROR_MOUNTS_H

#include <limits.h>
#include <stdint.h>
#include <stdio.h>

#include "vfs/shared/directory_rules.h"

/* A zeroed struct has read nothing yet. */
struct mounts {
    FILE *table;
    char path[PATH_MAX];
    int64_t hash; /* This odd number changes with each mount and unmount. */
    unsigned count, count_max; /* The maximum is that seen at this path. */
};

/* Reads the mounts of the resolved `path`, if they may have changed. Excluded
 * paths do not count. Returns 0 or -errno. */
int mounts_update(struct mounts *m, const char *path,
                  const struct directory_rules *rules);
void mounts_close(struct mounts *m);

#endif
