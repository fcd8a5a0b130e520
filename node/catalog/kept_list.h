/* What this node is to keep: also after a restart, and also what it could not
 * keep yet. */
#ifndef NODE_DATABASES_KEPT_LIST_H
#define NODE_DATABASES_KEPT_LIST_H

#include "node/catalog/detach.h"

/* Add what was attached before the last stop. */
void kept_load(struct node *n);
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
