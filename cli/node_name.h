/* The NODE argument of a command, which is a node id or a host name, and how
 * commands name a member for people. */
#ifndef CLI_NODE_NAME_H
#define CLI_NODE_NAME_H

#include "base/addresses.h"
#include "cli/internal.h"
#include "pane/member_names.h"

struct named_node {
    uint64_t id;
    char label[NODE_LABEL_BYTES]; /* "node 2 (db2.example)" */
};

/* Returns true if `text` has the form of a node id or a host name. */
bool node_name_valid(const char *text);

/* Looks `text` up among the members of the cluster. An id that no member has is
 * returned as it is, so that the node can say why it is unknown. Returns 0, or
 * the exit status after printing an error. */
int node_find(const struct call *c, const char *text, struct named_node *out);

/* Writes the label of a node id, without its host if the node cannot be asked,
 * and returns `out`. */
const char *node_label(const struct call *c, uint64_t id,
                       char out[NODE_LABEL_BYTES]);

#endif
