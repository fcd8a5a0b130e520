/* RAFT/archive.position: a node's last place in the archive's index. With it,
 * the node tells an empty mount point from a new archive, and its own records
 * from those of a copy of its disk. The functions block. */
#ifndef NODE_ARCHIVE_BOOKMARK_H
#define NODE_ARCHIVE_BOOKMARK_H

#include "wire/ids.h"

#define BOOKMARK_FILE "archive.position"

struct bookmark {
    uint64_t url;              /* A hash of -archive. */
    uint64_t timeline, number; /* The last record seen, or zeros. */
    uint64_t process;          /* The process that may have written the next. */
    struct uuid owner;   /* The cluster's id when it last wrote, or none. */
    int64_t complete_ms; /* The archive has every change before this time. */
};

/* A missing file gives a zeroed bookmark. Returns 0, or < 0 with `why`. */
int bookmark_load(const char *raft_path, struct bookmark *out, char *why,
                  size_t size);

/* A full disk must not stop the archive, and an outdated bookmark would
 * mislead. After a failure, the file is therefore deleted. Returns 0 or -errno.
 */
[[nodiscard]] int bookmark_save(const char *raft_path,
                                const struct bookmark *b);

#endif
