/* The health of the node, looked at once a second. */
#ifndef NODE_ADMIN_NODE_HEALTH_H
#define NODE_ADMIN_NODE_HEALTH_H

#include <stdbool.h>
#include <uv.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/list.h"
#include "node/admin/pane_files.h"
#include "node/admin/recent.h"
#include "node/admin/stop_delay.h"
#include "pane/pane.h"

struct node;

/* Part of struct node. */
struct watch {
    uv_timer_t timer;
    bool settled; /* all was well once since the start */
    struct watch_group {
        uint64_t no_quorum_us; /* it cannot commit since then; 0: it can */
        unsigned syncing; /* before_forgetting.c: files that are being synced */
        bool report_due;  /* A file was synced since the last report. */
        uint64_t log_bytes; /* The size of all logs when its snapshot began. */
    } group[SHARDS_MAX];
    struct list missing; /* attached_list.c: to be kept, and not here */
    bool list_outdated;  /* attached_list.c has failed to write its file. */
    uint64_t peers[NODES_MAX]; /* who was in reach, 0: nobody more */
    struct recent recent;
    struct pane_files pane_files;
    struct stop_delay stop_delay;
    bool exec_released; /* The application of -exec may start. */
    unsigned exec_waited_s;
    void (*second)(struct node *n);
};

/* `second` is called once a second, before the node looks at itself. */
void watch_start(struct node *n, void (*second)(struct node *n));
void watch_close(struct node *n);

/* Adds the conditions that decide whether programs can use this node, and the
 * lesser problems of its databases. Returns the status of /health. */
enum pane_health watch_conditions(struct node *n, struct conditions *found);

/* Returns true while a node that has just started is reading its logs or
 * loading its databases, and nothing keeps it from finishing. */
bool watch_is_loading(const struct node *n);

/* Returns false, with a line in `why`, if some database cannot be read here. */
bool watch_reads_work(struct node *n, char *why, size_t size);

#endif
