#include "replication/commit/lock_conditions.h"

#include "replication/commit/staged_restore.h"
#include "replication/copy/file_position.h"
#include "replication/lease/handover.h"
#include "replication/lease/lease.h"

#define QUORUM_RETRY_US 50000u

static bool file_is_ready(const struct database *db)
{
    return db->copy.state == DB_READY && !db->copy.stale;
}

static bool database_refuses(const struct database *db)
{
    return db->forgetting.writes_refused || database_path_is_outdated(db);
}

/* Every write lock needs this, a quorum and the lease. */
static bool is_writable(const struct database *db)
{
    return file_is_ready(db) && !database_refuses(db) &&
           !restore_is_running(db->restore);
}

static bool has_quorum(const struct database *db)
{
    return db->env->quorum_fresh(db->env->data, db->group);
}

/* Returns true if a transaction on the file would build on the newest commit,
 * and a majority holds that content. */
static bool file_is_current(const struct database *db)
{
    return list_empty(&db->copy.pending) && db->m != NULL && !db->m->frozen &&
           position_equal(&db->copy.at.position, &db->m->position) &&
           content_majority_holds(db) && !db->enrollment.permissions_pending;
}

/* A kept or chained lock passes no request that a full disk could refuse. */
static bool may_continue(struct database *db)
{
    return is_writable(db) && !database_disk_full(db, NULL, 0) &&
           has_quorum(db) && lease_allows_lock(db);
}

bool lock_is_refused(struct database *db)
{
    return database_refuses(db) || !db_env_may_write(db->env) ||
           database_disk_full(db, NULL, 0);
}

bool lock_file_is_available(const struct database *db)
{
    return file_is_ready(db) && gate_admits_writers(&db->copy.gate) &&
           session_may_begin(db);
}

bool lock_may_grant(struct database *db)
{
    if (!lock_file_is_available(db) || !file_is_current(db) ||
        !is_writable(db)) {
        return false;
    }
    if (!has_quorum(db)) {
        db->env->wake_after(db->env->data, db, QUORUM_RETRY_US);
        return false;
    }
    if (lease_allows_lock(db)) {
        return true;
    }
    if (lease_is_good(db)) {
        handover_fence(db);
    }
    return false;
}

bool lock_may_keep(struct database *db)
{
    return db_env_may_write(db->env) && list_empty(&db->copy.pending) &&
           may_continue(db);
}

bool lock_may_chain(struct database *db)
{
    return lock_file_is_available(db) && gate_admits_appends(&db->copy.gate) &&
           may_continue(db);
}
