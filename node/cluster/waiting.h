/* The first start with -peers or -join, which can last until other hosts start.
 *
 * The search blocks, so it runs on a thread while the node's loop serves the
 * control pane. The two share only the report. */
#ifndef NODE_CLUSTER_WAITING_H
#define NODE_CLUSTER_WAITING_H

#include "node/node.h"
#include "pane/pane.h"

/* Returns true if this start has to find a cluster first. */
bool waiting_is_needed(const struct options *o);

/* Runs `search` on a thread, and the node's loop until the search has ended.
 * Returns the search's result. SIGTERM and SIGINT end the process meanwhile. */
int waiting_run(struct node *n,
                int (*search)(struct node *n, char *why, size_t size),
                char *why, size_t size);

/* Reports what the search waits for, to the pane and the service manager.
 * `missing` lists the hosts that do not answer, with commas. `admitting` is
 * true if a cluster answers, so that the wait will end without the operator. */
void waiting_report(const char *why, const char *missing, bool admitting);

/* See pane_source.waiting. */
bool waiting_see(struct node *n, struct pane_waiting *out);

#endif
