/* The states of databases that this node's own logs have at its start.
 *
 * A file that was written before a crash has one of these states. Usually the
 * shard reaches it while it applies its log again (file_position.c). But a
 * peer's snapshot can replace the log first, or the database can move to a
 * shard whose log is read earlier. These states then show that the file is only
 * old, so that it is not saved as a foreign one. */
#ifndef NODE_FILES_KNOWN_POSITIONS_H
#define NODE_FILES_KNOWN_POSITIONS_H

#include "node/node.h"
#include "replication/copy/copy.h"

/* Records the states in `snapshot`, which may be empty, and every state that
 * the shard would reach by committing `entries`. */
void known_positions_load(struct group_state *g, struct piece snapshot,
                          const struct piece *entries, size_t count);
/* Call this if `m` accepts a transaction and has no local file. The file may
 * follow another shard by now, and yet contain that transaction. */
void known_positions_accepted(struct group_state *g, const struct machine_db *m,
                              const struct token *token);
/* Places a scanned file without a position at the first state that matches. */
void known_positions_place(struct group_state *g, struct database *db);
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
