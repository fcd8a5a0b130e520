/* Decides which database of the cluster a local file belongs to.
 *
 * A file with a member file is bound by the id in it. Any other file is bound
 * by its name, but only in a shard that has caught up, because a replayed log
 * has the names of earlier databases too. A file with a former name is bound to
 * the renamed database, or begins again under the new name (former_name.h).
 *
 *   NEW --> PROPOSED <--> UNDECIDED     SOUGHT --> NEW
 *    ^         |             ^            ^
 *    +---------+--> BOUND <--+------------+ */
#ifndef NODE_CATALOG_BINDING_H
#define NODE_CATALOG_BINDING_H

#include "node/node.h"
#include "replication/database.h"

/* Call this when `db` is attached, or has lost its database. It sets the state
 * from the member file, and binds `db` if a shard has its database. */
void binding_begin(struct node *n, struct database *db);
/* Call this for a new or renamed database, and for all when `g` has caught up.
 * Returns true if this node has a file for it. */
bool binding_offer(struct group_state *g, struct machine_db *m);
/* Call this before `g` restores a snapshot. */
void binding_skip_entries(struct group_state *g);

/* Records the id with which the node is about to enroll the file. Returns false
 * if that fails; the caller must then not propose. */
[[nodiscard]] bool binding_propose(struct node *n, struct database *db,
                                   const struct uuid *id);
/* Returns true while the file must not be enrolled, because it may belong to a
 * database that no shard has shown yet. Detaches the copy of a dropped one. */
bool binding_waits(struct node *n, struct database *db);
/* Unbinds a file that is not in use from a renamed or dropped `db->m`. */
void binding_release(struct node *n, struct database *db);

/* Returns true if only its name can give `db` a database. */
static inline bool binding_goes_by_name(const struct database *db)
{
    return db->catalog.binding == BINDING_NEW ||
           db->catalog.binding == BINDING_PROPOSED;
}

/* Binds such a file to a database of another name, which has no file here. */
void binding_follow(struct group_state *g, struct database *db,
                    struct machine_db *m);

/* Asserts the invariants that hold between the steps of a database. */
void binding_check(const struct database *db);

/* The next two are for a follower's file that is in limbo or is not bound. */

/* No state can take the database out of limbo any more. */
void binding_make_anonymous(struct database *db);
/* The file is to become the copy of `m`. No job may be running. */
void binding_succeed(struct node *n, struct database *db,
                     const struct machine_db *m);

#endif
