/* The state of a database, and the conditions that block all writes to it. */
#include <stdio.h>

#include "replication/commit/staged_restore.h"
#include "replication/copy/file_position.h"
#include "replication/database.h"
#include "replication/lease/lease.h"

static bool cannot_enroll(const struct database *db)
{
    return db->copy.blocked == BLOCKED_NOT_ENROLLED ||
           db->copy.blocked == BLOCKED_ALIAS ||
           db->copy.blocked == BLOCKED_FORMER_NAME;
}

bool database_is_refused(const struct database *db)
{
    return db->copy.state == DB_REFUSED ||
           db->copy.blocked == BLOCKED_PERMISSION ||
           db->copy.blocked == BLOCKED_SYSTEM || cannot_enroll(db);
}

bool database_awaits_archive(const struct database *db, char *why, size_t size)
{
    return db->m == NULL && db->env->awaits_archive != NULL &&
           db->env->awaits_archive(db->env->data, db, why, size);
}

bool database_path_is_outdated(const struct database *db)
{
    return db->env->path_is_outdated != NULL &&
           db->env->path_is_outdated(db->env->data, db);
}

bool database_is_empty(const struct database *db)
{
    return db->copy.state == DB_PLACING && db->caught_up && db->m == NULL &&
           !cannot_enroll(db) && !database_awaits_archive(db, NULL, 0);
}

const char *database_state(const struct database *db)
{
    static const char *const names[] = {
        [DB_OPENING] = "opening",     [DB_PLACING] = "catching-up",
        [DB_ENROLLING] = "enrolling", [DB_FETCHING] = "fetching",
        [DB_READY] = "ready",         [DB_RESTORING] = "restoring",
        [DB_REFUSED] = "refused",
    };

    if (cannot_enroll(db)) {
        return "not-enrolled";
    }
    if (db->caught_up && database_awaits_archive(db, NULL, 0)) {
        return names[DB_FETCHING];
    }
    if (database_is_empty(db)) {
        /* The cluster has no content yet, but the file may have. */
        return copy_has_content(&db->copy) ? names[DB_ENROLLING] : "empty";
    }
    return names[db->copy.state];
}

/* The log decides whether a database is empty. The node opens a new file only
 * after its first commit, and the copy then passes through DB_PLACING. */
const char *database_why_no_snapshot(const struct database *db)
{
    const struct copy *c = &db->copy;

    if (copy_is_leaving(db)) {
        return "being closed";
    }
    if (c->state != DB_READY &&
        !(c->state == DB_PLACING && c->located && db->caught_up)) {
        return database_state(db);
    }
    return db->m->page_size == 0 ? "empty" : NULL;
}

/* The log may be on another disk, and accept commits for which the file's disk
 * has no space. */
static bool lacks_disk_space(const struct database *db)
{
    return db->copy.blocked == BLOCKED_DISK_FULL &&
           (db->copy.state == DB_OPENING || db->copy.state == DB_FETCHING ||
            (db->m != NULL &&
             db->copy.at.position.txid < db->m->position.txid));
}

bool database_disk_full(const struct database *db, char *out, size_t size)
{
    const struct db_env *env = db->env;

    if (env->disk_full != NULL && env->disk_full(env->data, out, size)) {
        return true;
    }
    if (lacks_disk_space(db)) {
        snprintf(out, size,
                 "the disk of %s is full, and the file lacks some commits. "
                 "Free some space; the node resumes automatically",
                 db->path);
        return true;
    }
    return false;
}

void database_why_closed(struct database *db, char *out, size_t size)
{
    const struct db_env *env = db->env;
    const struct proposal *first = proposal_next(db, NULL);
    unsigned have, all;

    out[0] = '\0';
    if (database_is_refused(db) || db->copy.state == DB_RESTORING) {
        snprintf(out, size, "%s", copy_blocked_text(&db->copy));
    } else if (!db_env_may_write(env)) {
        snprintf(out, size, "this node is a replica");
    } else if (database_disk_full(db, out, size) ||
               lease_is_too_far(db, out, size)) {
        return;
    } else if (!env->quorum_fresh(env->data, db->group)) {
        env->why_no_quorum(env->data, db->group, out, size);
    } else if (copy_is_importing(&db->copy)) {
        snprintf(out, size, "a file is being imported");
    } else if (database_is_empty(db) ||
               database_awaits_archive(db, out, size)) {
        return; /* The first writer creates an empty database. */
    } else if (db->copy.blocked == BLOCKED_NO_SOURCE) {
        snprintf(out, size, "%s", copy_blocked_text(&db->copy));
    } else if (db->copy.state != DB_READY || db->m == NULL) {
        snprintf(out, size, "the local copy is %s", database_state(db));
    } else if (db->forgetting.writes_refused) {
        snprintf(
            out, size,
            "commits of this database, or of another in its shard, would be on "
            "one disk only, which -single-copy refuse forbids. Start a second "
            "voter that hosts them");
    } else if (db->m->frozen) {
        snprintf(out, size, "it is moving to another shard");
    } else if (database_path_is_outdated(db)) {
        snprintf(out, size,
                 "the file was renamed to %s, and this node has not moved it "
                 "yet. If that lasts, see the warnings of marmot status",
                 db->m->path);
    } else if (!content_majority_holds(db)) {
        content_holders(db, &have, &all);
        snprintf(out, size,
                 "%u of %u voters hold the content so far: it can be written "
                 "when a majority does",
                 have, all);
    } else if (first != NULL && first->session == NULL &&
               !restore_is_running(db->restore)) {
        snprintf(out, size, "the outcome of a commit is in doubt");
    }
}
