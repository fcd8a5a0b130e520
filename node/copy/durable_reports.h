/* What each member reports about its files (wire/durable.h): sending this
 * node's report, and storing the latest report of every peer. */
#ifndef NODE_FILES_DURABLE_REPORTS_H
#define NODE_FILES_DURABLE_REPORTS_H

#include "node/node.h"
#include "wire/durable.h"

/* Returns what member `id`, which may be this node, last reported about `m`.
 * Without a report the state is DURABLE_UNKNOWN. */
struct durable durable_of(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t id);

/* Sends this node's report to all members if it has changed, or if `repeat`. */
void durable_send(struct node *n, unsigned group, bool repeat);

/* Stores a MESSAGE_DURABLE. An invalid message is ignored. */
void durable_receive(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len);

/* Takes a MESSAGE_COPIES as the report of a peer whose release sends no
 * MESSAGE_DURABLE. Its positions are applied, but not necessarily synced. */
void durable_receive_copies(struct node *n, uint64_t peer, unsigned group,
                            const void *payload, size_t len);

void durable_close(struct node *n);

#endif
