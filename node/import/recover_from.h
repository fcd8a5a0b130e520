/* marmot recover -from FILE: makes a file the authoritative copy. */
#ifndef NODE_IMPORT_RECOVER_FROM_H
#define NODE_IMPORT_RECOVER_FROM_H

#include <stdbool.h>
#include <stdint.h>

struct recover_from {
    /* This process has the Raft directory open, so the node is not running. */
    const char *raft_path;
    uint64_t node_id;
    const char *file;
    const char *name; /* NULL selects the node's only database. */
    bool yes;
};

/* Returns the exit status. */
int recover_from(const struct recover_from *given);

#endif
