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

/* Reviews the databases and sends this node's reports. Call it once a second.
 */
void copies_tell(struct node *n);

/* Makes the next copies_tell report a refused copy, if the cluster has database
 * `name` and this node does not host it. Peers can thus tell a failure from a
 * database that the node is not meant to host. */
void copies_note_unhosted(struct node *n, const char *name);

/* Handles a message that reports_receive takes. */
void copies_heard(struct node *n, uint64_t peer, uint8_t message,
                  unsigned group, const void *payload, size_t len);

/* Returns how many databases have only one copy in the cluster. If there are
 * any, `*first` is one of them and `*on` is the node that has it. */
unsigned copies_on_one_node(struct node *n, const struct database **first,
                            uint64_t *on);

/* Returns true while a peer has only just connected. Neither node may then have
 * learned from the other's reports what it lacks. */
bool copies_link_is_new(const struct node *n, uint64_t peer);

/* Returns false if this node cannot tell which of its files in the shard lag.
 */
bool copies_know_lag(const struct node *n, unsigned shard);

/* Converts the lag of a diagnosis for a report or the control pane. */
uint32_t copies_lag_ms(uint64_t lag_us);

struct copy_told {
    bool kept; /* by that node; else the rest is nothing */
    struct copy_report copy;
    uint64_t lag; /* transactions, when it was told */
};

/* What a node told last. False: it has told nothing of this group. */
bool copies_told(struct node *n, unsigned group, uint64_t node,
                 const struct uuid *db, struct copy_told *out);

/* One for each member that is not a witness; none while the cluster does not
 * know the database. */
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
