/* What happened lately: commits and their latency over the last minutes, and
 * versions of the other nodes. Looked at once a second. */
#ifndef NODE_ADMIN_RECENT_H
#define NODE_ADMIN_RECENT_H

#include <stddef.h>
#include <stdint.h>

#include "base/histogram.h"
#include "base/limits.h"
#include "base/version.h"
#include "pane/pane.h"

struct node;

/* Part of struct watch. */
struct recent {
    struct pane_recent shown;
    /* The commit times of the active databases move here once a second. */
    struct histogram commit_times;
    struct recent_sums {
        uint64_t commits;         /* These were made on any node. */
        uint64_t local, local_us; /* These were made here, in so much time. */
    } sums;                       /* of the present slice */
    uint64_t slice_us;            /* when it began; 0: there was none */
    uint64_t told_us;
    struct {
        uint64_t node;
        char version[VERSION_MAX + 1];
    } versions[NODES_MAX];
};

void recent_look(struct node *n);

/* A MESSAGE_VERSION. */
void recent_heard_version(struct node *n, uint64_t peer, const void *text,
                          size_t len);
/* "" when that node has told none. */
const char *recent_version(const struct node *n, uint64_t id);

#endif
