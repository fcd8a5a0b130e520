/* What nodes ask each other about file names (MESSAGE_FILE_NAME).
 *
 * A hashed database name does not contain its file name, so a node asks its
 * peers for the file name. */
#ifndef NODE_DIRECTORY_FOLDER_PEERS_H
#define NODE_DIRECTORY_FOLDER_PEERS_H

#include "node/node.h"
#include "vfs/file/folder_names.h"
#include "wire/file_message.h"

/* Asks all peers for the file name of `name`. */
void folder_peers_ask(struct node *n, const char *name);

/* Handles a message. Returns true if it has written a file name to `file`. The
 * caller must check that name. */
bool folder_peers_heard(struct node *n, uint64_t peer, const char *message,
                        size_t len, char file[FOLDER_FILE_BYTES]);

/* Returns false if `to` is this node, or is not connected. */
bool folder_peers_send(struct node *n, uint64_t to,
                       const struct file_message *m);

#endif
