/* -db-dir: replicates all databases in a directory. */
#ifndef NODE_DIRECTORY_FOLDER_H
#define NODE_DIRECTORY_FOLDER_H

#include "node/node.h"

/* Attaches the databases in the directory and starts to watch it. Returns 0, or
 * < 0 with a line in `why`. */
int folder_watch(struct node *n, char *why, size_t size);
void folder_close(struct node *n);

/* The cluster has a database that is not here. */
void folder_enrolled(struct node *n, const char *name);

/* Attaches a path, relative to the directory, whose file is still to come. */
void folder_host(struct node *n, const char *file);

/* Handles a MESSAGE_FILE_NAME. */
void folder_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len);

/* Returns true if the directory is the one that it was at the start. A missing
 * file was then deleted, and not unmounted. */
bool folder_is_there(const struct node *n);

/* Returns true if programs have kept a new file locked for too long. */
bool folder_waits(struct node *n, char *why, size_t size);

/* Calls `each` with a warning for SQLite files that are not replicated. */
void folder_warnings(const struct node *n,
                     void (*each)(void *arg, const char *text), void *arg);

#endif
