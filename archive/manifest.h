/* @manifest.json: the clusters that have written to a prefix, in the order of
 * their first write. A cluster is concurrent if an earlier one was still
 * running after that write. The last cluster that is not concurrent owns the
 * prefix. Errors leave an explanation in the storage's `why`. */
#ifndef ARCHIVE_MANIFEST_H
#define ARCHIVE_MANIFEST_H

#include "archive/storage.h"
#include "wire/ids.h"

/* Beyond this limit, the oldest entries are dropped. */
#define MANIFEST_CLUSTERS_MAX 256u

struct manifest {
    struct manifest_entry {
        char cluster[UUID_TEXT_BYTES];
        bool concurrent;
    } entries[MANIFEST_CLUSTERS_MAX];
    size_t count;
};

/* An archive without a manifest gives an empty one. */
int manifest_read(struct storage *s, struct manifest *out);

bool manifest_has(const struct manifest *m, const char *cluster);
bool manifest_is_concurrent(const struct manifest *m, const char *cluster);
bool manifest_is_owner(const struct manifest *m, const char *cluster);
/* Returns true if `earlier` is known to have written before `cluster` did. */
bool manifest_precedes(const struct manifest *m, const char *earlier,
                       const char *cluster);

/* Records that `cluster` is running. `other` receives a cluster that has newly
 * turned out to be concurrent, or the owner if `cluster` itself is; or "". */
int manifest_register(struct storage *s, const char *cluster,
                      char other[UUID_TEXT_BYTES]);

/* Does the same, but only if `cluster` has written to the prefix before. */
int manifest_check(struct storage *s, const char *cluster,
                   char other[UUID_TEXT_BYTES]);

/* Creates the manifest for an archive that `cluster` wrote without one. */
int manifest_adopt(struct storage *s, const char *cluster);

#endif
