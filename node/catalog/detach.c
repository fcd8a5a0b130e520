/* How a database is let go: once nobody uses its files any more, they are
 * written back and closed, and stay as a plain database; or they are saved,
 * where the cluster has dropped it. Then another one may follow
 * (attached_list.h).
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
#include "base/invariant.h"
#include "base/log.h"
#include "base/new_file.h"
#include "node/changes/changes.h"
#include "node/copy/applier.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/member_file.h"
#include "node/copy/save_dropped.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/import/staging.h"
#include "node/sessions/server.h"
#include "node/transfer/images.h"
#include "vfs/file/image/image.h"

#include "base/path.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/catalog/descriptors.h"
#include "node/copy/hard_links.h"
#include "node/core/pace.h"
#include "vfs/file/displace.h"
#include "vfs/file/rescue.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/slot_word.h"

void detach_begin(struct database *db, enum removal removal,
                  const char *successor)
{
    copy_remove(db, removal, successor);
    server_stop(db);
}

void detach_if_unknown(struct database *db)
{
    if ((db->catalog.binding == BINDING_NEW ||
         db->catalog.binding == BINDING_PROPOSED) &&
        !copy_is_leaving(db)) {
        log_info("detaching", "db=%s path=%s", db->name, db->path);
        detach_begin(db, REMOVAL_DETACH, NULL);
    }
}

/* ---- the files ----------------------------------------------------------- */

/* A program may have put another file there, or made one. */
bool detach_has_file(const struct database *db)
{
    if (db->apply == NULL) {
        return db->copy.state != DB_RESTORING &&
               probe_path(db->path) != ERR_NOT_FOUND;
    }
    return applier_owns_path(db);
}

void detach_remove_socket(const char *path)
{
    char name[PATH_MAX + 32];

    socket_remove(sidecar_path(name, sizeof name, path, SIDECAR_SOCKET));
    unlink(sidecar_path(name, sizeof name, path, SIDECAR_SLOT));
}

static void forget_files(const struct database *db)
{
    /* A successor needs the socket, so that programs keep using the node. */
    if (db->copy.successor == NULL) {
        detach_remove_socket(db->path);
    }
    image_forget(db->path);
    managed_unmark(db->path);
}

/* If the file `stays`, the caller renames another one over it. A directory that
 * has become empty goes too. */
static void delete_file(const struct node *n, const struct database *db,
                        struct file_identity identity, bool stays)
{
    char path[PATH_MAX];

    if (!stays && displace_remove(db->path, identity) == 0) {
        save_dropped_clear_sidecars(db, NULL);
        (void)folder_sync_of(db->path);
        snprintf(path, sizeof path, "%s", db->path);
        while (path_ascend(path) && strlen(path) > strlen(n->options->db_dir) &&
               rmdir(path) == 0) {
        }
    }
}

/* Last of all: a start before that must know what the file was, or what was
 * dropped would come back as a new database. */
static void forget_member(struct node *n, struct database *db)
{
    if (copy_is_dropped(&db->copy)) {
        member_file_dropped(n, db);
    } else if (db->m != NULL && db->copy.located) {
        (void)member_file_note(n, db); /* should it be attached again */
    } else if (db->catalog.binding == BINDING_PROPOSED) {
        member_file_withdraw(n, db);
    }
}

/* ---- all of it ----------------------------------------------------------- */

static void remember(const struct database *db, struct former *out)
{
    *out = (struct former){.origin = db->origin,
                           .flag = db->flag,
                           .import_due_us = db->catalog.import_due_us,
                           .again = db->copy.successor != NULL,
                           .drop = copy_is_dropped(&db->copy)};
    snprintf(out->name, sizeof out->name, "%s",
             db->copy.successor != NULL ? db->copy.successor : db->name);
    out->renamed = strcmp(out->name, db->name) != 0;
    snprintf(out->path, sizeof out->path, "%s", db->path);
}

void detach_finish(struct node *n, struct database *db, bool stays,
                   struct former *left)
{
    struct file_identity identity = {};
    bool ours;

    image_end_reservation(db->path);
    ours = detach_has_file(db);
    ASSERT(gate_is_idle(&db->copy.gate) && list_empty(&db->sessions));
    remember(db, left);
    staging_detach(db);
    image_fetch_cancel(db);
    if (db->copy.removal == REMOVAL_DELETE && db->apply != NULL) {
        rescue_identify(db->apply, &identity);
        /* A copy that stays must be whole when its -wal is removed. */
        if (!stays || !node_is_follower(n)) {
            applier_release(db);
        }
    }
    applier_close(db);
    forget_files(db);
    FAILPOINT_IF(copy_is_dropped(&db->copy), "drop.closed");
    if (db->copy.removal == REMOVAL_DROP && ours) {
        save_dropped(n, db, stays, left->saved);
    } else if (db->copy.removal == REMOVAL_DROP) {
        save_dropped_finish(db->path);
    } else if (db->copy.removal == REMOVAL_DELETE) {
        left->is_discarded = ours && identity.inode != 0;
        delete_file(n, db, identity, stays);
    }
    FAILPOINT_IF(copy_is_dropped(&db->copy), "drop.aside");
    forget_member(n, db);
    log_info("detached", "db=%s path=%s", db->name, db->path);
    if (db->m != NULL) {
        db->m->local = NULL;
    }
    descriptors_forget(n, db);
    pace_leave(n, db);
    catalog_remove(n, db);
    hard_links_forget(n); /* A link can be attached from now on. */
    forgetting_gone(n, db);
    changes_close(db);
    n->free_database(db);
}
