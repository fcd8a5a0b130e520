/* The totals over all databases, and one page of them in sorted order.
 *
 * The totals cost time only for the databases that have changed since the last
 * call or have a lagging copy, and for all after a change of the members or of
 * a majority. A page compares the labels of the grades up to its last row, and
 * describes only its own databases. */
#ifndef NODE_ADMIN_OVERVIEW_H
#define NODE_ADMIN_OVERVIEW_H

#include "pane/pane.h"

/* Fills `out`, which starts as all zeros. */
void overview_totals(struct node *n, struct summary *out);

/* This is pane_source.overview. */
unsigned overview_see(struct node *n, const struct pane_page *page,
                      struct summary *totals,
                      void (*each)(void *arg, const struct pane_database *db),
                      void *arg);

#endif
