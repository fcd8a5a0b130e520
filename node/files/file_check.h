/* Decides what a program's rename or delete means for the catalog. */
#ifndef NODE_FILES_FILE_CHECK_H
#define NODE_FILES_FILE_CHECK_H

#include "node/files/file_request.h"
#include "wire/catalog.h"

struct file_verdict {
    /* This is the call's result. FILE_PENDING means that it has to be checked
     * again, or that `change` has to be proposed if its action is set. */
    uint32_t result;
    bool provisional; /* A new attempt to open the file may change `result`. */
    char why[1024];
    unsigned shard;
    struct entry_change change;
    uint64_t transfer_bytes; /* The call waits for a copy of this size. */
};

void file_check(struct node *n, const struct file_call *call,
                struct file_verdict *out);

/* Returns true if the node has failed to open a new file of -db-dir, or to
 * write its member file. A program may delete it, because the cluster has never
 * heard of it. */
bool file_is_stuck(const struct database *db);

#endif
