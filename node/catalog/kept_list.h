/* What this node is to keep: also after a restart, and also what it could not
 * keep yet. */
#ifndef NODE_DATABASES_KEPT_LIST_H
#define NODE_DATABASES_KEPT_LIST_H

#include "node/catalog/detach.h"

typedef void kept_visit(void *arg, const char *name, const char *path);

/* Visits the list of attached databases in a Raft directory. Returns 0, also if
 * there is no list, or ERR_CORRUPT or -errno. */
int kept_read(const char *directory, kept_visit *visit, void *arg);
/* Attaches the listed databases. Returns the result of kept_read. */
int kept_load(struct node *n);
/* Returns such a result, and describes it in `why` if it is an error. */
int kept_explain(int rv, const char *directory, char *why, size_t size);
/* Writes the list of attached databases. After a failure, which is logged,
 * kept_try_again repeats the write. */
int kept_write(struct node *n);

/* One is gone: whatever is to be at that path next. */
void kept_again(struct node *n, const struct former *f);
/* What could not be kept again is tried once a second; meanwhile the node is
 * not healthy. */
void kept_try_again(struct node *n);
/* Returns false when there is none. */
bool kept_missing(const struct node *n, char *why, size_t size);
/* True when there was one of that name, which is not waited for any more. */
bool kept_give_up(struct node *n, const char *name);
void kept_forget(struct node *n);

#endif
