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

/* Is this node to be used now? `why` is one line, or "". */
enum pane_health watch_health(struct node *n, char *why, size_t size);

/* Returns false, with a line in `why`, if some database cannot be read here. */
bool watch_reads_work(struct node *n, char *why, size_t size);

#endif
