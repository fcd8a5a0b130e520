/* -publish: one node of the cluster delivers a database's events to a receiver.
 *
 *   WAITS --no node with a lower id reports for 3 s--> PUBLISHES
 *     ^                                                    |
 *     +--- such a node publishes, or the program exits ----+
 *
 * Each second, a node reports to its peers what it offers to publish, what it
 * is publishing, and which txid was acknowledged. Every node stores that txid
 * and resumes from it. If two nodes publish during a partition, they send the
 * same events with the same ids. A node that lacks the next events stays silent
 * while another node offers to publish.
 *
 * A publisher without events to deliver falls asleep after some seconds, keeps
 * its role, and is no longer mentioned. New events wake it, and so does a peer
 * that may be about to take over. */
#ifndef NODE_PUBLISH_H
#define NODE_PUBLISH_H

#include "node/node.h"

/* Call this about once a second. */
void publish_tick(struct node *n);
/* The database has new events. */
void publish_wake(struct node *n, const struct database *db);
/* Handles MESSAGE_PUBLISHERS. */
void publish_heard(struct node *n, uint64_t peer, const void *payload,
                   size_t len);
/* Saves the positions and asks the programs to exit. */
void publish_close(struct node *n);
/* Describes the publishers for struct pane_source. */
void publish_status(struct node *n, const char *name, uint32_t limit,
                    void (*each)(void *arg, const struct pane_sink *sink),
                    void *arg);

/* Continues to deliver the events of a dropped database. Requires -publish.
 * Returns the result of backlog_create(). */
int publish_dropped(struct node *n, const struct uuid *db, const char *name,
                    const char *history);
/* Logs the unacknowledged events of a database that leaves this node. */
void publish_report_abandoned(struct node *n, const struct capture *c);

#endif
