/* The group that a database of this node belongs to. */
#ifndef NODE_DATABASES_DB_GROUP_H
#define NODE_DATABASES_DB_GROUP_H

#include "node/node.h"

/* ---- what the machine of a group says ---- */

/* Is the database here? Then it follows that group, if the group has the newest
 * state of it. */
bool db_group_follow(struct group_state *g, struct machine_db *m);
/* This one is it. */
void db_group_attach(struct group_state *g, struct database *db,
                     struct machine_db *m);
/* It has left for the group `to`. */
void db_group_left(struct group_state *g, struct machine_db *m, uint32_t to);
/* Something was decided about its move. */
void db_group_moved(struct node *n, const struct uuid *uuid);

/* ---- what is known here ---- */

/* It has come: perhaps a group knows its name already. */
void db_group_meet(struct node *n, struct database *db);
/* Has the node read the logs of all groups as far as they go? */
bool db_group_all_read(const struct node *n);
/* Not known to a group, yet not new either: is it still to be found out which
 * database it follows? */
bool db_group_waits(struct node *n, struct database *db);
/* Put a scanned file where the own log of any group says that it stands. */
void db_group_place(struct node *n, struct database *db);
/* What is due for a database between two groups. */
void db_group_step(struct node *n, struct database *db);

/* Puts a database that no shard knows into the shard of its name. */
void db_group_place_by_name(struct node *n, struct database *db);
/* The node has read the log of its shard to the end. */
void db_group_caught_up(struct database *db);

/* A snapshot replaces the shard's log. If the file has not been read yet,
 * db_group_place() can still find it in the entries that the node had. */
void db_group_note_jump(struct database *db);

#endif
