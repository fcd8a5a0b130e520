/* The health of the node, looked at once a second. */
#ifndef NODE_ADMIN_NODE_HEALTH_H
#define NODE_ADMIN_NODE_HEALTH_H

#include <stdbool.h>
#include <uv.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/list.h"
#include "node/admin/lock_trace.h"
#include "node/admin/pane_files.h"
#include "node/admin/recent.h"
#include "node/admin/stop_delay.h"
#include "node/core/loop_meter.h"
#include "pane/pane.h"

struct node;

/* The state of node/admin/. */
struct watch {
    uv_timer_t timer;
    bool settled; /* all was well once since the start */
    /* Each shard cannot commit since then; 0 if it can. */
    uint64_t no_quorum_us[SHARDS_MAX];
    struct pane_source pane_source;
    struct loop_meter loop_meter;
    struct list verifies;
    struct recent recent;
    struct lock_log lock_log;
    struct pane_files pane_files;
    struct stop_delay stop_delay;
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
