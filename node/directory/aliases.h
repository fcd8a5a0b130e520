/* An alias is the name that a node's flags give a file, if the file belongs to
 * a database with another name. This follows a change between -db-path and
 * -db-dir, or a rename.
 *
 * Only the member file relates such a file to its database, so a new or reset
 * node with the same flags would create a separate database. Nodes therefore
 * send their aliases when they connect, before any entry of the log. */
#ifndef NODE_DIRECTORY_ALIASES_H
#define NODE_DIRECTORY_ALIASES_H

#include "node/node.h"

/* Call this when a peer has connected. */
void aliases_meet(struct node *n, uint64_t peer);
/* Sends this node's aliases, if it has any. A peer discards messages until it
 * is ready, so call this again when that peer asks for the members. */
void aliases_send(struct node *n, uint64_t peer);
/* Takes a MESSAGE_FILE_NAME, and ignores it unless it has aliases. */
void aliases_heard(struct node *n, uint64_t peer, const char *message,
                   size_t len);
void aliases_close(struct node *n);

/* Returns the path below -db-dir that a peer has reported for `m`, or NULL. */
const char *aliases_file_of(struct node *n, const struct machine_db *m);

/* Returns true if `db` must not be enrolled, because its name may be an alias.
 * If that is certain, the copy is blocked with the remedy. */
bool aliases_hold_back(struct node *n, struct database *db);

#endif
