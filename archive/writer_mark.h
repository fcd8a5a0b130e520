/* @writer-CLUSTER.NODE.json: the process that last took over or ended a
 * history as this node, or that made its first upload. A copy of the host has
 * the same ids and so writes the same object, which lets the original notice it
 * with one read. Errors leave an explanation in the storage's `why`. */
#ifndef ARCHIVE_WRITER_MARK_H
#define ARCHIVE_WRITER_MARK_H

#include "archive/storage.h"

struct writer_mark {
    uint64_t process;   /* It is random, or 0 if there is no mark. */
    uint64_t uptime_us; /* The process had run so long when it wrote. */
    bool is_missing;    /* The reader found no object. */
};

/* A missing or corrupt object gives a mark without a process. */
int writer_mark_read(struct storage *s, const char *cluster, uint64_t node,
                     struct writer_mark *out);
int writer_mark_write(struct storage *s, const char *cluster, uint64_t node,
                      const struct writer_mark *mark);

#endif
