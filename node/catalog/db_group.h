/* Tracks which shard each hosted database belongs to. */
#ifndef NODE_DATABASES_DB_GROUP_H
#define NODE_DATABASES_DB_GROUP_H

#include "node/node.h"

/* ---- events of a shard's state machine ---- */

/* Returns true if this node hosts `m`. The database is then bound to `g` if
 * that shard has its newest state. */
bool db_group_follow(struct group_state *g, struct machine_db *m);
/* Like db_group_follow(), for a caller that knows that `db` is the copy of
 * `m`. */
void db_group_attach(struct group_state *g, struct database *db,
                     struct machine_db *m);
/* Call this when `m` has no local copy, and has received the name of `db`.
 * Returns the database that has lost `db` as its copy, or NULL. */
const struct machine_db *db_group_match_name(struct group_state *g,
                                             struct database *db,
                                             struct machine_db *m);
/* Unbinds a file with a pending enrollment from an earlier database of its
 * name. Returns as db_group_match_name(). */
const struct machine_db *db_group_leave_predecessor(struct node *n,
                                                    struct database *db);
/* Call this when `g` no longer has the database, and has not dropped it. */
void db_group_left(struct group_state *g, struct machine_db *m);
/* Call this after a snapshot. Databases may have come and gone within it. */
void db_group_restored(struct node *n);
/* Call this when a shard has decided a step of the database's move. */
void db_group_moved(struct node *n, const struct uuid *uuid);

/* ---- local events and queries ---- */

/* Binds a newly attached database to the shard that already knows it, if
 * any. */
void db_group_meet(struct node *n, struct database *db);
/* Returns true if the node has caught up with every shard once since its start.
 * It may lag again, so this does not prove that a database is gone. */
bool db_group_all_read(const struct node *n);
/* Returns true if a database that this node once knew, and that none of its
 * shards has now, was dropped. Otherwise it asks the leaders, and the caller
 * tries again later. */
bool db_group_absence_is_certain(struct node *n);
/* Returns true if only a former name ties the file to `db->m`, and this node
 * may have enrolled the file under that name since. */
bool db_group_name_in_doubt(const struct node *n, const struct database *db);
/* Returns true if the member file names a database that no shard knows, and the
 * node is still searching for it or has begun to detach it as dropped. Also
 * returns true while the name is in doubt. */
bool db_group_waits(struct node *n, struct database *db);
/* Looks up the position of a scanned file in this node's logs of all shards. */
void db_group_place(struct node *n, struct database *db);
/* Advances a database whose shard is unknown. Returns true if it was dropped.
 * The caller then reports the drop, and calls db_group_end_limbo(). */
bool db_group_step(struct node *n, struct database *db);
void db_group_end_limbo(struct database *db);
/* The same, but the caller frees the returned state. */
struct machine_db *db_group_take_limbo(struct database *db);

/* Puts a database that no shard knows into the shard of its name. */
void db_group_place_by_name(struct node *n, struct database *db);
/* The node has read the log of its shard to the end. */
void db_group_caught_up(struct database *db);

/* A snapshot replaces the shard's log. If the file has not been read yet,
 * db_group_place() can still find it in the entries that the node had. */
void db_group_note_jump(struct database *db);

#endif
