/* The orderly stop.
 *
 *   open transactions finish (sessions/drain.h) -> sessions are closed ->
 *   leadership is handed over, groups are closed -> what was accepted is
 *   applied, jobs end -> files are written back and let go -> the loop ends */
#include "node/stop.h"
#include "node/changes/changes.h"
#include "node/copy/applier.h"
#include "node/copy/consistent_read.h"
#include "node/copy/control/restore.h"
#include "node/copy/verify_scan.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "node/sessions/drain.h"
#include "node/sessions/server.h"
#include "node/transfer/backup.h"
#include "node/transfer/images.h"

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
        image_send_drop(n, db, 0);
    }
    consistent_read_end_all(n);
    backup_drop(n, NULL);
    verify_scan_drop_all(n);
    if (n->groups != NULL) {
        n->last_cluster = groups_cluster(n->groups);
        groups_stop(n->groups, DRAIN_MS, on_groups_stopped, n);
    } else {
        n->groups_stopped = true;
    }
}

static bool busy(const struct node *n)
{
    for_each_active (db, n) {
        if (copy_is_busy(db) || changes_busy(db) ||
            !list_empty(&db->image_asks)) {
            return true;
        }
    }
    return backup_any_working(n) || verify_scan_any(n);
}

static void close_files(struct node *n)
{
    for_each_database (db, n) {
        /* A transaction of an image must not outlive the file. */
        image_fetch_cancel(db);
        restore_at_stop(db);
        applier_close(db);
    }
}

void stop_step(struct node *n)
{
    if (!n->sessions_closed) {
        if (!drain_step(n)) {
            return;
        }
        close_sessions(n);
    }
    if (n->groups_stopped && !busy(n)) {
        close_files(n);
        uv_stop(n->loop);
    }
}
