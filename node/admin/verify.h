/* Are all copies of a database whole? Asked through the pane (pane/pane.h has
 * the contract); each node looks at its own (copy/verify_scan.h). */
#ifndef NODE_ADMIN_VERIFY_H
#define NODE_ADMIN_VERIFY_H

#include "node/node.h"
#include "pane/pane.h"

/* MESSAGE_VERIFY_ANSWER. */
void verify_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len);
int verify_open(struct node *n, const char *name, void (*wake)(void *arg),
                void *arg, struct pane_verify **out, char *why, size_t size);
/* How far those of this database are that were asked here. */
void verify_progress(const struct node *n, const struct database *db,
                     uint64_t *read, uint64_t *pages);
bool verify_look(struct pane_verify *v,
                 void (*each)(void *arg, const struct pane_verified *one),
                 void *arg);
bool verify_freshness_unknown(const struct pane_verify *v);
void verify_close(struct pane_verify *v);

#endif
