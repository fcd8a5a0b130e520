/* Tracks which shard each hosted database belongs to. */
#ifndef NODE_DATABASES_DB_GROUP_H
#define NODE_DATABASES_DB_GROUP_H

#include "node/node.h"

/* A database whose shard is unknown is sought at this interval. */
#define DB_GROUP_SEEK_US 200000u

/* ---- events of a shard's state machine ---- */

/* Puts `db`, the copy of `m`, into `g` if that shard has its newest state. */
void db_group_attach(struct group_state *g, struct database *db,
                     struct machine_db *m);
/* Call this when `g` no longer has the database, and has not dropped it. */
void db_group_left(struct group_state *g, struct machine_db *m);
/* Call this when a database may have left a shard, as after a snapshot or an
 * adoption. */
void db_group_note_departure(struct node *n);
/* Call this when a shard has decided a step of the database's move. */
void db_group_moved(struct node *n, const struct uuid *uuid);

/* ---- local events and queries ---- */

struct shard_match;

enum db_whereabouts {
    DB_FOUND,  /* One shard has the newest state, which may be frozen. */
    DB_MOVING, /* The logs that the node has read do not tell. Ask again. */
    DB_DROPPED
};

/* Locates a database that was once enrolled, and always sets *out. */
enum db_whereabouts db_group_locate(struct node *n, const struct uuid *id,
                                    struct shard_match *out);
/* Returns true if the node has caught up with every shard once since its start.
 * It may lag again, so this does not prove that a database is gone. */
bool db_group_all_read(const struct node *n);
/* Returns true if a database that this node once knew, and that none of its
 * shards has now, was dropped. Otherwise it asks the leaders, and the caller
 * tries again later. */
bool db_group_absence_is_certain(struct node *n);
/* Looks up the position of a scanned file in this node's logs of all shards. */
void db_group_place(struct node *n, struct database *db);
/* Advances a database whose shard is unknown. If it was dropped, this returns
 * its last state, which the caller reports and frees; otherwise NULL. */
struct machine_db *db_group_step(struct node *n, struct database *db);

/* Puts a database that no shard knows into the shard of its name. */
void db_group_place_by_name(struct node *n, struct database *db);
/* The node has read the log of its shard to the end. */
void db_group_caught_up(struct database *db);

/* Unbinds a database that is in limbo, or has no state in any shard. */
void db_group_leave_limbo(struct database *db);

#endif
