/* Keeps the loop awake between the commits of a sole writer.
 *
 * Such a writer waits for each step of its commit, and waking a sleeping
 * processor takes longer than most steps. So after the loop has synced one of a
 * stream of single entries, it polls for a moment before it sleeps. Occasional
 * commits and concurrent writers never cause that. */
#ifndef NODE_CORE_SHORT_POLL_H
#define NODE_CORE_SHORT_POLL_H

#include <uv.h>

struct node;

/* Call this before any other prepare handle starts, so that it runs last. The
 * handle does not keep the loop alive, and the caller closes it. */
void short_poll_start(struct node *n, uv_prepare_t *handle);

#endif
