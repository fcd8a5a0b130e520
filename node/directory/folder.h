/* -db-dir: replicates all databases in a directory. */
#ifndef NODE_DIRECTORY_FOLDER_H
#define NODE_DIRECTORY_FOLDER_H

#include "node/node.h"

/* Attaches the databases in the directory and starts to watch it. If the
 * directory cannot be opened, the node tries again every second. Returns < 0,
 * with a line in `why`, only if the node must not start. */
int folder_watch(struct node *n, char *why, size_t size);
void folder_close(struct node *n);

/* Hosts the cluster's database of this name, now or when its path is free. */
void folder_enrolled(struct node *n, const char *name);

/* A database has given up a name or a path that another one may wait for. */
void folder_path_released(struct node *n);
/* The node has read all logs, so the catalog is current. */
void folder_logs_read(struct node *n);
/* Examines the file at the resolved `path` soon, if it is in the directory. */
void folder_file_appeared(struct node *n, const char *path);
/* Attaches all new files without the usual delay. It blocks while it reads the
 * directories. */
void folder_scan_now(struct node *n);

/* Handles a MESSAGE_FILE_NAME. */
void folder_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len);

/* Returns true if the directory is the one that the node manages. */
bool folder_is_there(const struct node *n);

/* Returns true if the directory cannot be opened, or if programs have kept a
 * new file locked for too long. */
bool folder_waits(struct node *n, char *why, size_t size);

/* Reports the files that are not replicated. */
void folder_conditions(const struct node *n, struct conditions *found);
/* Calls copies_note_unhosted for those files. Call this once a second. */
void folder_report_unhosted(struct node *n);

#endif
