/* What the own log names at the start. */
#ifndef NODE_FILES_KNOWN_POSITIONS_H
#define NODE_FILES_KNOWN_POSITIONS_H

#include "node/node.h"

void known_positions_add(struct group_state *g, const void *bytes, size_t len);
/* Adds the state that a snapshot has just given to each database whose file the
 * node could not attach. The log may be compacted before that file appears. */
void known_positions_add_unattached(struct group_state *g);
/* Put a scanned file that has no place yet where one of them says. They are
 * followed from this position on; NULL: from the enrolment, if it is among
 * them. */
void known_positions_place(struct group_state *g, struct database *db,
                           const struct position *from);
/* Places a file that was attached after its shard had applied the file's state.
 * Reads the last snapshot and the whole log. Returns true on success. */
bool known_positions_reread(const struct node *n, struct database *db);
/* Finds the version that a scanned file has according to this node's own log or
 * member file. It needs no majority and changes nothing. No job may have the
 * file. Returns false if the node has no record of this content. */
bool known_positions_identify(const struct node *n, const struct database *db,
                              struct db_version *out);
/* Keeps only the positions that an unattached file may need. */
void known_positions_forget_attached(struct group_state *g);
void known_positions_forget(struct group_state *g);

#endif
