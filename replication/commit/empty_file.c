/* The file at the path of a database is empty from its first open until there
 * is content, and a program that finds no tables makes its own. So an empty
 * file may be read only where the cluster has nothing either.
 *
 * If a file is deleted on the only node of a cluster, a program may recreate
 * the database (copy/control/restore.c), and begins with an empty file. */
#include "replication/commit/empty_file.h"

#include <stdio.h>

#include "replication/database.h"
#include "replication/fsm/state_machine.h"

static bool may_be_made_anew(const struct database *db)
{
    const struct db_env *env = db->env;

    return db->copy.state == DB_RESTORING && !db->copy.change.reclaimed &&
           !env->replica &&
           (env->restores_deleted == NULL || !env->restores_deleted(env->data));
}

/* Nobody has made it: as far as the whole log tells, and the logs of all groups
 * where it followed a database before. */
static bool is_new_name(const struct database *db)
{
    return db->m == NULL && db->caught_up && uuid_is_none(&db->follows) &&
           !database_path_is_outdated(db);
}

static void say_unknown(const struct database *db, char *why, size_t size)
{
    const struct db_env *env = db->env;

    if (env->quorum_fresh(env->data, db->group)) {
        snprintf(why, size,
                 "the node is reading the log to learn whether the cluster has "
                 "this database");
    } else {
        env->why_no_quorum(env->data, db->group, why, size);
    }
}

static void say_fetched(const struct database *db, char *why, size_t size)
{
    double mib = (double)db->image.pages * db->m->page_size / (1u << 20);

    if (db->copy.blocked == BLOCKED_NO_SOURCE ||
        db->copy.state == DB_RESTORING) {
        snprintf(why, size, "%s", copy_blocked_text(&db->copy));
    } else if (db->image.pages == 0) {
        snprintf(why, size,
                 "the database is about to be fetched from another node");
    } else {
        snprintf(why, size,
                 "the database is being fetched from another node: %u%% of "
                 "%.1f MiB are here",
                 db->image.percent, mib);
    }
}

bool empty_file_refuses(const struct database *db, char *why, size_t size)
{
    if (database_awaits_import(db)) {
        snprintf(why, size, "a program is replacing the database");
        return true;
    }
    if (is_new_name(db) && database_awaits_archive(db, why, size)) {
        return true;
    }
    if (may_be_made_anew(db) || is_new_name(db) ||
        (db->m != NULL && db->m->page_size == 0)) {
        if (db_env_may_write(db->env)) {
            return false;
        }
        /* A replica cannot tell whether a voter is importing the database. */
        snprintf(why, size,
                 "this read-only replica has no content for the database yet. "
                 "Create or import it on a voter");
        return true;
    }
    if (db->m == NULL) {
        say_unknown(db, why, size);
    } else {
        say_fetched(db, why, size);
    }
    return true;
}
