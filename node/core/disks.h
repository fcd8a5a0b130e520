/* The disks of the Raft log and the databases, examined once a second in a
 * thread. */
#ifndef NODE_CORE_DISKS_H
#define NODE_CORE_DISKS_H

#include <stdbool.h>
#include <stddef.h>

#include "pane/pane.h"

struct node;

/* Part of struct node. A zeroed one is valid. */
struct disks {
    bool examining;
    uint64_t write_at_ms; /* A disk that works is next written then. */
    struct disk_list {
        unsigned count;
        struct pane_disk each[PANE_DISKS_MAX];
        int error;             /* This is 0, -ENOSPC or -EROFS. */
        char failed[PATH_MAX]; /* This directory of databases has the error. */
    } found;
};

void disks_tick(struct node *n);

/* Returns 0, or -ENOSPC or -EROFS with a message if the disk of a database
 * takes no writes. */
int disks_error(const struct node *n, char *why, size_t size);

#endif
