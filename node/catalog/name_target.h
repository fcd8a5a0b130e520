/* Finds the database that a former name stands for, without changing anything.
 * former_name.c defines the terms. Results are valid until the next entry is
 * applied. */
#ifndef NODE_CATALOG_NAME_TARGET_H
#define NODE_CATALOG_NAME_TARGET_H

#include "node/core/catalog.h"

struct name_target {
    enum {
        TARGET_UNKNOWN,
        TARGET_NONE,
        TARGET_LIVE,
        TARGET_DELETED,
        TARGET_DROPPED
    } state;
    struct shard_match live;
    struct uuid id;
    const char *name;
};

/* Returns the shard that decides about `name`. */
struct group_state *name_target_shard(const struct node *n, const char *name);
/* Returns the record of a former name, or NULL. */
const struct former_name *name_target_record(const struct node *n,
                                             const char *name);

/* Returns what has become of the record's own database. */
struct name_target name_target_of_record(const struct node *n,
                                         const struct former_name *f);
/* Follows all records from `f`. The logs must be current. */
struct name_target name_target_follow(const struct node *n,
                                      const struct former_name *f);
/* Follows all records from the name of `db`. The state is TARGET_NONE if that
 * is no former name, and TARGET_UNKNOWN until the logs are current. */
struct name_target name_target_of_file(struct node *n,
                                       const struct database *db);

/* Returns true if the name of the bound `db` is a former name of `db->m`. */
bool name_target_has_bound(struct node *n, const struct database *db);

/* Returns true if -db-dir must not create a copy of `m` now, because a -db-path
 * may have one of its former names. */
bool name_target_reserves(struct node *n, const struct machine_db *m);

/* Calls `each` with every former name and the name that it stands for. */
void name_target_list(struct node *n,
                      void (*each)(void *arg, const char *name,
                                   const char *current),
                      void *arg);

#endif
