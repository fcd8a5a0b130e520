/* Replicates a chmod that restricts a database.
 *
 * Modes are those of struct file_access, in which 0 means world-readable. If
 * the local file becomes stricter than its last known mode, the node proposes
 * CHANGE_CHMOD. For each accepted entry, every node removes from its file what
 * the entry's mode lacks, and new copies get that mode. A chmod that grants
 * access is never replicated, and stays in effect until the next such entry.
 *
 * The member file has the last known mode and the number of applied entries. A
 * node thus also notices a chmod, on any host, from the time when it was down.
 */
#ifndef NODE_COPY_CHMOD_H
#define NODE_COPY_CHMOD_H

#include "wire/file_access.h"

struct database;
struct node;

/* Applies the cluster's chmods that the file has not had yet. */
void chmod_apply(struct node *n, struct database *db);

/* Does that too, and proposes a local chmod. Returns true if the caller should
 * repeat the call soon, as for a proposal that can be lost. */
bool chmod_check(struct node *n, struct database *db);

/* Returns the permissions that a new copy of the database gets. */
struct file_access chmod_access(const struct node *n,
                                const struct database *db);

#endif
