/* What this node is to keep: also after a restart, and also what it could not
 * keep yet. */
#ifndef NODE_CATALOG_ATTACHED_LIST_H
#define NODE_CATALOG_ATTACHED_LIST_H

#include "node/catalog/detach.h"

typedef void attached_list_visit(void *arg, const char *name, const char *path);

/* Visits the list of attached databases in a Raft directory. Returns 0, also if
 * there is no list, or ERR_CORRUPT or -errno. */
int attached_list_read(const char *directory, attached_list_visit *visit,
                       void *arg);
/* Attaches the listed databases. Returns the result of attached_list_read. */
int attached_list_load(struct node *n);
/* Returns such a result, and describes it in `why` if it is an error. */
int attached_list_explain(int rv, const char *directory, char *why,
                          size_t size);
/* Writes the list of attached databases. After a failure, which is logged,
 * attached_list_retry repeats the write. */
int attached_list_write(struct node *n);

/* One is gone: whatever is to be at that path next. */
void attached_list_reattach(struct node *n, const struct former *f);
/* What could not be kept again is tried once a second; meanwhile the node is
 * not healthy. */
void attached_list_retry(struct node *n);
/* Returns false when there is none. */
bool attached_list_missing(const struct node *n, char *why, size_t size);
/* True when there was one of that name, which is not waited for any more. */
bool attached_list_give_up(struct node *n, const char *name);
void attached_list_forget(struct node *n);

#endif
