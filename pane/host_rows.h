/* The table of hosts in marmot status and on the dashboard.
 *
 * The rows are derived from the document of /status alone. */
#ifndef PANE_HOST_ROWS_H
#define PANE_HOST_ROWS_H

#include <jansson.h>
#include <time.h>

/* Returns a new array with an object for each of `peers`, in the same order:
 *
 *   node, name, host  its id, its node_cell(), and a name that is never an id
 *   role              "voter", "replica" or "witness"
 *   link, lag         cells
 *   applications[]    `name`, the cell `state`, the text `last_worked`, and
 *                     `takes_over`: the database whose role could move to this
 *                     host now, or null
 *
 * A cell is a text and its tone: "good", "warn", "bad" or "soft". A singleton
 * without a companion counts as an application. */
json_t *host_rows(const json_t *status, time_t now);

/* Returns the name of the application whose role is in `database`, or else
 * `database`. */
const char *host_rows_role_name(const json_t *status, const char *database);

#endif
