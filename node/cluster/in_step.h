/* The node's side of read-your-writes (replication/commit/visibility.h). It
 * decides which copies ask to be waited for, and carries the records. */
#ifndef NODE_CLUSTER_IN_STEP_H
#define NODE_CLUSTER_IN_STEP_H

#include <stddef.h>
#include <stdint.h>

struct conditions;
struct database;
struct node;
struct visible;

struct in_step *in_step_new(void);
void in_step_free(struct in_step *s);

/* Call after every step of a database, also of one that is leaving. */
void in_step_database(struct node *n, struct database *db);
/* Sends the records of this turn, in one packet for each peer. */
void in_step_flush(struct node *n);
/* Call once a second. */
void in_step_tick(struct node *n);

void in_step_link(struct node *n, uint64_t peer, bool up);
/* Handles MESSAGE_VISIBLE. */
void in_step_receive(struct node *n, uint64_t peer, const void *payload,
                     size_t len);
/* Implements db_env.send_visible. */
void in_step_send(void *data, uint64_t to, const struct visible *record);

/* Reports the local copies that are out of step, and the distant hosts that
 * commits wait for. */
void in_step_conditions(const struct node *n, struct conditions *found);

#endif
