/* What each member reports about the durability of its files (wire/durable.h).
 */
#ifndef NODE_FILES_DURABLE_REPORTS_H
#define NODE_FILES_DURABLE_REPORTS_H

#include "node/node.h"
#include "wire/durable.h"

/* Returns what member `id`, which may be this node, last reported about `m`.
 * Without a report the state is DURABLE_UNKNOWN. */
struct durable durable_of(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t id);

/* Updates this node's records of the marked databases (reports_mark), and calls
 * reports_send. */
void durable_send(struct node *n, unsigned group, bool repeat);

#endif
