/* The file FILE-follow, which says that a follower has created FILE. A running
 * follower keeps it locked. FORMATS.md defines its one line. */
#ifndef NODE_FOLLOW_MARKER_H
#define NODE_FOLLOW_MARKER_H

#include <stdint.h>

#include "base/sidecar.h"

struct follower_claim {
    bool exists; /* It is false until a follower first installs a file. */
    /* follower_identity() of the file, or 0 while one is being installed. */
    uint64_t identity;
    uint64_t lineage;  /* See struct follower_state. It is 0 if unknown. */
    uint64_t checksum; /* The file had it at a clean stop; otherwise 0. */
};

struct follower_marker {
    int fd; /* It is -1 while the marker is closed. */
    struct follower_claim claim;
};

/* Returns 0, ERR_CORRUPT if the file is no marker, or -errno. */
int follower_claim_read(int fd, struct follower_claim *out);

/* Opens or creates the marker of the database at `path`. Returns 0, ERR_BUSY if
 * another follower has it, ERR_CORRUPT if it is no marker, or -errno. */
int follower_marker_open(struct follower_marker *m, const char *path);
/* Also removes a marker that claims nothing. */
void follower_marker_close(struct follower_marker *m, const char *path);
bool follower_marker_is_deleted(const struct follower_marker *m);
/* The claim is on the disk when this returns 0. */
int follower_marker_write(struct follower_marker *m,
                          const struct follower_claim *claim);

/* Tells a file from its successors at a path, even if they reuse its inode
 * number. It survives a reboot. Returns 0 or -errno. */
int follower_identity(const char *path, uint64_t *out);

#endif
