/* The *marker* says that a file or a directory belongs to a follower. No node
 * imports what it covers, and a running follower keeps it locked. The
 * follower's *state directory* lies beside it. FORMATS.md defines both. */
#ifndef NODE_FOLLOW_MARKER_H
#define NODE_FOLLOW_MARKER_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

/* What the marker of release 1.3.0 says about its file. Any field may be 0. */
struct follower_claim {
    uint64_t identity; /* See follower_identity(). */
    uint64_t lineage; /* It is a hash of the cluster's and the database's id. */
    uint64_t checksum; /* The file had it at a clean stop. */
};

struct follower_marker {
    int fd;
    char path[PATH_MAX], state_directory[PATH_MAX];
    struct follower_claim released;
};

/* Returns 0, ERR_NOT_FOUND if the file is empty, ERR_CORRUPT if it is no
 * marker, or -errno. */
[[nodiscard]] int follower_claim_read(int fd, struct follower_claim *out);

/* Locks the marker of `target`, which must be resolved. A new marker is made
 * only if the target holds nothing. Returns 0, or < 0 with a line in `why`. */
[[nodiscard]] int follower_marker_open(struct follower_marker *m,
                                       const char *target, bool is_directory,
                                       char *why, size_t size);
/* Creates the marker and the state directory again if they were deleted.
 * Returns true if the directory was missing. */
bool follower_marker_repair(struct follower_marker *m);
/* Replaces the claim of release 1.3.0, once the saved state has taken over. */
void follower_marker_upgrade(struct follower_marker *m);
/* Removes the marker and the state directory of a target without a copy. */
void follower_marker_remove(const struct follower_marker *m);

#endif
