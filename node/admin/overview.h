/* The totals and the most important databases, for a listing with a limit.
 *
 * The cost grows with the limit and with the number of databases that have
 * changed since the last call or have a lagging copy. Only a search, and the
 * first call after a change of the members or of a majority, visit them all. */
#ifndef NODE_ADMIN_OVERVIEW_H
#define NODE_ADMIN_OVERVIEW_H

#include "pane/pane.h"

/* This is pane_source.overview. */
unsigned overview_see(struct node *n, const char *match, uint32_t limit,
                      struct summary *totals,
                      void (*each)(void *arg, const struct pane_database *db),
                      void *arg);

#endif
