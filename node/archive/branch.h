/* Copies of a cluster compute the same history id, the base. A cluster that
 * finds a copy's files in its history continues in a numbered branch, and its
 * nodes keep that number in the Raft directory. */
#ifndef NODE_ARCHIVE_BRANCH_H
#define NODE_ARCHIVE_BRANCH_H

#include <stdint.h>

/* Both return 0 or an error. Without a record, the branch is 0. */
int branch_load(const char *raft_path, uint64_t base, uint8_t *branch);
int branch_save(const char *raft_path, uint64_t base, uint8_t branch);

#endif
