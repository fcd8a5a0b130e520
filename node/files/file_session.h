/* Receives SESSION_FILE, and checks that the program's user could make the
 * same call in a plain directory. */
#ifndef NODE_FILES_FILE_SESSION_H
#define NODE_FILES_FILE_SESSION_H

#include "node/node.h"

/* A drop or a rename ends the database's sessions, so the answer goes through a
 * duplicate of `socket`. */
void file_session_begin(struct session *s, int socket,
                        const struct session_file *m);

#endif
