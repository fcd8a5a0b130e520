/* The databases that this node must attach after a restart, and those that it
 * has failed to attach so far. */
#ifndef NODE_CATALOG_ATTACHED_LIST_H
#define NODE_CATALOG_ATTACHED_LIST_H

#include "node/catalog/detach.h"

typedef void attached_list_visit(void *arg, const char *name, const char *path);

/* Visits the list of attached databases in a Raft directory. Returns 0, also if
 * there is no list, or ERR_CORRUPT or -errno with a line in `why`. */
int attached_list_read(const char *directory, attached_list_visit *visit,
                       void *arg, char *why, size_t size);
/* Attaches the databases of the flags and of the list, and queues those that
 * fail for attached_list_retry. Returns < 0, with a line in `why`, only if the
 * node must not start: the list is unreadable, another node manages a path, or
 * the node's only database has the wrong file. */
int attached_list_load(struct node *n, char *why, size_t size);
/* Writes the list of attached databases. After a failure, which is logged,
 * attached_list_retry repeats the write. */
int attached_list_write(struct node *n);

/* Call this after a detach. Attaches the path's next database, if any. */
void attached_list_reattach(struct node *n, const struct former *f);
/* Retries the failed attachments. Call this once a second. The node is
 * unhealthy until they succeed. */
void attached_list_retry(struct node *n);
/* Reports each database that could not be attached. */
void attached_list_conditions(const struct node *n, struct conditions *found);
/* Stops the retries for `name` and for `path`. Returns true if there was one.
 */
bool attached_list_give_up(struct node *n, const char *name, const char *path);
void attached_list_forget(struct node *n);

#endif
