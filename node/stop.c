/* The orderly stop.
 *
 *   open transactions finish (sessions/drain.h) -> sessions are closed ->
 *   leadership is handed over, groups are closed -> what was accepted is
 *   applied, jobs end -> files are written back and let go -> the loop ends */
#include "node/stop.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/sidecar.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/copy/applier.h"
#include "node/copy/control/restore.h"
#include "node/copy/saved_hashes.h"
#include "node/core/catalog.h"
#include "node/files/file_request.h"
#include "node/follow/followers.h"
#include "node/node.h"
#include "node/sessions/drain.h"
#include "node/sessions/server.h"
#include "node/transfer/images.h"
#include "vfs/file/image/image.h"
#include "vfs/file/lock_store.h"

#define DRAIN_MS 3000u

static void on_groups_stopped(void *data)
{
    struct node *n = data;

    n->groups = NULL;
    n->groups_stopped = true;
    node_wake(n, NULL);
}

static void close_sessions(struct node *n)
{
    n->sessions_closed = true;
    for_each_database (db, n) {
        server_stop(db);
        copy_revoke(db);
    }

    if (n->groups != NULL) {
        n->last_cluster = groups_cluster(n->groups);
        groups_stop(n->groups, DRAIN_MS, on_groups_stopped, n);
    } else {
        n->groups_stopped = true;
    }
}

/* Peers can ask for a reader until the groups have stopped. */
static bool busy(const struct node *n)
{
    bool any = false;

    for_each_active (db, n) {
        copy_revoke(db);
        any = any || !gate_is_idle(&db->copy.gate);
    }
    return any;
}

static bool has_empty_wal(const struct database *db)
{
    char path[PATH_MAX + 8];
    struct stat st;

    sidecar_path(path, sizeof path, db->path, SIDECAR_WAL);
    return stat(path, &st) == 0 && st.st_size == 0;
}

/* The -wal and the -shm stay, because a reader may be unable to create them. */
static void close_files(struct node *n)
{
    bool may_checkpoint = !follower_forbids_checkpoints(n);

    if (node_exit_status(n) == NODE_AGAIN) {
        lock_store_leave_systemd();
    }
    for_each_database (db, n) {
        /* A transaction of an image must not outlive the file. */
        image_fetch_cancel(db);
        image_end_reservation(db->path);
        restore_at_stop(db);
        if (may_checkpoint) {
            saved_hashes_prepare(db);
        }
    }
    for_each_database (db, n) {
        saved_hashes_write(n, db);
        if (db->apply != NULL && applier_owns_path(db)) {
            apply_keep_locks(db->apply, node_exit_status(n) == 0);
        }
        if (!may_checkpoint || has_empty_wal(db)) {
            applier_release(db);
        } else {
            applier_close(db);
        }
    }
}

void stop_step(struct node *n)
{
    if (!n->sessions_closed) {
        if ((!archiver_is_draining(n) && !drain_step(n)) ||
            !archiver_drain(n) || !changes_drain(n)) {
            return;
        }
        file_requests_close(n);
        close_sessions(n);
    }
    if (n->groups_stopped && !busy(n)) {
        close_files(n);
        uv_stop(n->loop);
    }
}
