/* A database leaves this node. */
#ifndef NODE_DATABASES_DETACH_H
#define NODE_DATABASES_DETACH_H

#include "node/node.h"

/* How a database was kept here, once it is freed. */
struct former {
    struct list link;
    char name[DB_NAME_MAX + 1];
    char path[PATH_MAX];
    const char *flag;
    bool attached, optional, again, drop; /* see struct database */
    char why[TEXT_MAX]; /* it cannot be here again; "": it was not tried */
};

/* Its sessions end now; the rest follows in its turns. */
void detach_begin(struct node *n, struct database *db);
/* Does nothing read its files or write to them? */
bool detach_may_close(const struct node *n, const struct database *db);
/* Returns true when the database is gone, and freed; *left says what it was. */
bool detach_step(struct node *n, struct database *db, struct former *left);

#endif
