/* On which nodes is each database, and how far is each copy? */
#ifndef NODE_IMAGES_COPIES_H
#define NODE_IMAGES_COPIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "pane/pane.h"
#include "wire/copies.h"

struct database;
struct node;

/* Tell the others what is kept here: who has come since, and all of them when
 * there is news. Once a second. */
void copies_tell(struct node *n);

/* A MESSAGE_COPIES. */
void copies_heard(struct node *n, uint64_t peer, unsigned group,
                  const void *payload, size_t len);

struct copy_told {
    bool kept; /* by that node; else the rest is nothing */
    struct copy_report copy;
    uint64_t lag; /* transactions, when it was told */
};

/* What a node told last. False: it has told nothing of this group. */
bool copies_told(struct node *n, unsigned group, uint64_t node,
                 const struct uuid *db, struct copy_told *out);
void copies_forget(struct node *n);

/* One for each member; none while the cluster does not know the database. */
unsigned copies_list(struct node *n, struct database *db,
                     struct pane_copy out[NODES_MAX]);

/* How many of them can be used; `in_reach`: now. */
unsigned copies_whole(const struct pane_copy *copies, unsigned n,
                      bool in_reach);

/* How many more nodes may be lost, whichever they are, and the database can
 * still be written? `whole` copies are in reach now. */
unsigned copies_may_lose(const struct node *n, const struct database *db,
                         unsigned whole);

#endif
