#include "node/copy/reserved_path.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/probe.h"
#include "base/sidecar.h"
#include "node/copy/changed.h"
#include "node/copy/chmod.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"

/* In -db-dir, a missing file may be one that a program is about to create, or
 * one of thousands that arrive at once. */
static bool may_reserve(const struct database *db)
{
    return !database_is_of_directory(db) || db->import != NULL ||
           (db->m != NULL &&
            (uint64_t)db->m->pages * db->m->page_size > IMAGE_INSTANT_BYTES) ||
           probe_path(db->path) == 0;
}

static bool needs_reservation(const struct database *db)
{
    return db->copy.state == DB_FETCHING || db->import != NULL ||
           database_awaits_archive(db, NULL, 0) ||
           (!database_is_of_directory(db) && !db_env_may_write(db->env));
}

static bool expects_content(const struct database *db)
{
    return db->copy.state == DB_OPENING || needs_reservation(db) ||
           (db->m != NULL && db->m->page_size != 0) ||
           database_awaits_import(db);
}

/* A crash can leave an empty -wal, which would block the placeholder's own. */
static void remove_empty_wal(const char *path)
{
    char wal[PATH_MAX + 8];
    struct stat st;

    sidecar_path(wal, sizeof wal, path, SIDECAR_WAL);
    if (lstat(wal, &st) == 0 && st.st_size == 0) {
        (void)unlink(wal);
    }
}

void reserved_path_step(const struct database *db)
{
    const struct copy *c = &db->copy;
    struct file_access access;

    if (image_is_reserved(db->path)) {
        if (copy_has_content(c) || file_has_come(db) || !expects_content(db)) {
            image_end_reservation(db->path);
        }
    } else if (!copy_has_content(c) && c->state != DB_OPENING &&
               !copy_is_busy(db) && db->image.pages == 0 &&
               needs_reservation(db) && may_reserve(db) && !file_has_come(db) &&
               managed_is_protected(db->path)) {
        access = db->m != NULL ? chmod_access(db->env->data, db)
                               : (struct file_access){0};
        if (!db_env_may_write(db->env)) {
            remove_empty_wal(db->path);
        }
        image_reserve(db->path, db->m != NULL ? &access : NULL);
        if (!db_env_may_write(db->env)) {
            image_bar(db->path);
        }
    }
}
