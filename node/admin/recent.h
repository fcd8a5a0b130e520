/* Recent statistics, updated once a second: the number and latency of commits
 * in the last minutes, and the versions of the other nodes. */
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
    struct write_waits waits;
    struct recent_sums {
        uint64_t commits; /* This counts the commits of all nodes. */
        /* These are the number and the total duration of local commits. */
        uint64_t local, local_us;
    } sums; /* The sums cover the current slice. */
    /* The current slice began at this time; 0 before the first slice. */
    uint64_t slice_us;
    uint64_t told_us;
    unsigned tellings; /* The version has been repeated this many times. */
    struct {
        uint64_t node;
        char version[VERSION_MAX + 1];
    } versions[NODES_MAX];
};

void recent_look(struct node *n);

/* Handles MESSAGE_VERSION. */
void recent_heard_version(struct node *n, uint64_t peer, const void *text,
                          size_t len);
/* Returns the version of node `id`, or "" if it has not reported one. */
const char *recent_version(const struct node *n, uint64_t id);

#endif
