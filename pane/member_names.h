/* The names that people see for the members in a status document. */
#ifndef PANE_MEMBER_NAMES_H
#define PANE_MEMBER_NAMES_H

#include <jansson.h>

#include "base/addresses.h"

/* Writes a label such as "node 2 (db2)", and returns `out`. `peers` may be
 * NULL. */
const char *node_label_in(const json_t *peers, uint64_t id,
                          char out[NODE_LABEL_BYTES]);

/* Writes the shortest host name that tells the member from the others, for a
 * cell of a table, and returns `out`. Members that share a host get their ids,
 * and the id 0 gets "-". */
const char *node_cell(const json_t *peers, uint64_t id,
                      char out[NODE_LABEL_BYTES]);

#endif
