/* Watches the files of all databases, to detect when a program deletes,
 * replaces or overwrites a file, or creates a missing one. */
#ifndef NODE_DATABASES_FILE_WATCH_H
#define NODE_DATABASES_FILE_WATCH_H

#include "node/node.h"

void file_watch_init(struct node *n);
void file_watch_close(struct node *n);

/* Watches the directory that now has the file of `db`. */
void file_watch_add(struct node *n, struct database *db);
/* Returns true if that directory is still at its path. */
bool file_watch_has_directory(const struct database *db);

/* Names one of the databases that inotify cannot watch, if there is any. */
void file_watch_conditions(const struct node *n, struct conditions *found);

#endif
