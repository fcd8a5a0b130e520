/* -publish: lines for a program, one of its kind in the cluster.
 *
 *   WAITS --nobody with a lower number for 3 s--> PUBLISHES
 *     ^                                              |
 *     +-- one of those publishes, or it has ended ---+
 *
 * Each second a node tells the others what it would publish, what it does, and
 * what was acknowledged; each writes that down, and goes on from there. Two at
 * once, in a partition, send the same lines with the same ids. A node that
 * lacks the next events stays silent while another node offers to publish.
 *
 * A publisher without events to deliver falls asleep after some seconds, keeps
 * its role, and is no longer mentioned. New events wake it, and so does a peer
 * that may be about to take over. */
#ifndef NODE_PUBLISH_H
#define NODE_PUBLISH_H

#include "node/node.h"

/* About once a second. */
void publish_tick(struct node *n);
/* The database has new events. */
void publish_wake(struct node *n, const struct database *db);
/* MESSAGE_PUBLISHERS. */
void publish_heard(struct node *n, uint64_t peer, const void *payload,
                   size_t len);
/* The programs are told to end. */
void publish_close(struct node *n);
/* For struct pane_source. */
void publish_status(struct node *n, const char *name, uint32_t limit,
                    void (*each)(void *arg, const struct pane_sink *sink),
                    void *arg);

#endif
