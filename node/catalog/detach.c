/* How a database is let go: once nobody uses its files any more, they are
 * written back and closed, and stay as a plain database; or they are put aside,
 * where the cluster has dropped it. Then another one may follow (kept_list.h).
 */
#include "node/catalog/detach.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "node/changes/changes.h"
#include "node/copy/applier.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/consistent_read.h"
#include "node/copy/member_file.h"
#include "node/copy/put_aside.h"
#include "node/copy/staging.h"
#include "node/copy/verify_scan.h"
#include "node/core/catalog.h"
#include "node/sessions/server.h"
#include "node/transfer/backup.h"
#include "node/transfer/images.h"
#include "replication/commit/slot_kept.h"
#include "vfs/file/image/image.h"
#include "vfs/file/rescue.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/slot_word.h"

void detach_begin(struct node *n, struct database *db)
{
    db->detaching = true;
    server_stop(db);
    image_send_drop(n, db, 0);
    backup_drop(n, db);
    node_wake(n, db);
}

bool detach_may_close(const struct node *n, const struct database *db)
{
    for (struct list *l = n->backups.next; l != &n->backups; l = l->next) {
        if (backup_is_of(l, db)) {
            return false;
        }
    }
    return !copy_is_busy(db) && !changes_busy(db) &&
           list_empty(&db->image_asks) && !consistent_read_any(n, db) &&
           !verify_scan_reads(n, db);
}

/* ---- the files ----------------------------------------------------------- */

/* A program may have put another file there, or made one. */
static bool is_ours(const struct database *db)
{
    enum paths_are what;
    struct stat st;

    if (db->apply == NULL) {
        return db->copy.state != DB_RESTORING && stat(db->path, &st) == 0;
    }
    what = rescue_look(db->apply);
    return what == PATHS_OURS || what == PATHS_BESIDE;
}

static void close_files(struct database *db, bool ours)
{
    if (db->apply != NULL && !ours) {
        rescue_clear(db->apply);
        apply_close(db->apply, false);
        db->apply = NULL;
    }
    applier_close(db);
}

static void forget_files(const struct database *db)
{
    char path[PATH_MAX + 32];

    if (db->again == NULL) { /* programs go by the socket that is there */
        snprintf(path, sizeof path, "%s-marmot", db->path);
        unlink(path);
        snprintf(path, sizeof path, "%s-marmot" SLOT_SUFFIX, db->path);
        unlink(path);
    }
    image_forget(db->path);
    managed_unmark(db->path);
}

/* Last of all: a start before that must know what the file was, or what was
 * dropped would come back as a new database. */
static void forget_member(struct node *n, struct database *db)
{
    if (db->drop) {
        member_file_forget(n->options, db->name);
    } else if (db->m != NULL && db->copy.located) {
        member_file_note(n, db); /* should it be attached again */
    }
}

/* A session has left what we have not read yet, and what is written down of the
 * file must be true of it. Returns true while it is read. */
static bool looks_again(struct node *n, struct database *db)
{
    uint64_t now = db->env->now_us(db->env->data);

    if (db->drop || !db->copy.stale || db->copy.state != DB_READY) {
        return false;
    }
    if (now < db->job_not_before_us) {
        db->env->wake_after(db->env->data, db, db->job_not_before_us - now);
    } else {
        applier_open(n, db, false);
    }
    return true;
}

/* ---- all of it ----------------------------------------------------------- */

static void remember(const struct database *db, struct former *out)
{
    *out = (struct former){.attached = db->attached,
                           .optional = db->optional,
                           .flag = db->flag,
                           .again = db->again != NULL,
                           .drop = db->drop};
    snprintf(out->name, sizeof out->name, "%s",
             db->again != NULL ? db->again : db->name);
    memcpy(out->path, db->path, sizeof out->path);
}

bool detach_step(struct node *n, struct database *db, struct former *left)
{
    bool ours;

    if (!copy_is_leaving(db)) {
        return false;
    }
    consistent_read_step(n, db); /* who waits for it gives up in the end */
    if (!detach_may_close(n, db)) {
        return false;
    }
    /* An application that is killed or ends lets its locks go. */
    if (db->orphan != 0 && !slot_claim(db)) {
        db->env->wake_after(db->env->data, db, 100000);
        return false;
    }
    if (looks_again(n, db)) {
        return false;
    }
    image_fetch_cancel(db);
    ours = is_ours(db);
    if (db->drop && ours && !db->stranger && !put_aside_ready(n, db)) {
        return false;
    }
    close_files(db, ours);
    forget_files(db);
    FAILPOINT_IF(db->drop, "drop.closed");
    if (db->drop && ours && !db->stranger) {
        put_aside(n, db);
    }
    FAILPOINT_IF(db->drop, "drop.aside");
    forget_member(n, db);
    log_info("detached", "db=%s path=%s", db->name, db->path);
    if (db->m != NULL) {
        db->m->local = NULL;
    }
    catalog_remove(n, db);
    forgetting_gone(n, db);
    remember(db, left);
    changes_close(db);
    staging_close(db);
    database_close(db);
    free(db);
    return true;
}
