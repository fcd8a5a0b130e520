#include "node/copy/changed.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/log.h"
#include "replication/copy/health.h"
#include "vfs/file/base_files.h"

enum paths_are changed_paths(const struct database *db)
{
    struct stat st;

    if (db->apply != NULL) {
        return rescue_look(db->apply);
    }
    if (stat(db->path, &st) != 0) {
        return PATHS_GONE;
    }
    /* A session has made the file, which is not open here yet. */
    if (db->files.inode == 0 ||
        (st.st_dev == db->files.device && st.st_ino == db->files.inode)) {
        return PATHS_OURS;
    }
    return st.st_size == 0 ? PATHS_EMPTY : PATHS_OTHER;
}

/* The log may already hold commits from after the file changed, so its position
 * does not count. A local commit counts as soon as its session writes it. */
static struct position position_of_file(const struct database *db)
{
    return db->owner != NULL && db->owner->turn == TURN_COMMITTING &&
                   db->proposal != NULL
               ? db->proposal->position
               : db->copy.at.position;
}

void changed_begin(struct database *db, const char *why)
{
    enum paths_are what = changed_paths(db);

    snprintf(db->why, sizeof db->why, "%s while the node runs", why);
    log_warn("files_changed", "db=%s path=%s why=\"%s\"", db->name, db->path,
             db->why);
    health_fault(db, db->why);
    db->files.since_us = db->env->now_us(db->env->data);
    db->files.asked_us = 0;
    db->catalog.base = position_of_file(db);
    db->files.failed_said = false;
    if (db->apply != NULL && (what == PATHS_EMPTY || what == PATHS_OTHER)) {
        rescue_clear(db->apply);
    }
    database_become(db, DB_RESTORING);
}

/* Is it known that the path has had the content since the start? What was
 * changed before is found by its checksum. */
static bool is_watched(struct database *db)
{
    if (db->copy.state == DB_READY && db->copy.at.pages > 0) {
        db->files.here = true;
    }
    return db->files.here && !copy_is_leaving(db) && db->m != NULL &&
           (db->copy.state == DB_READY || db->copy.state == DB_PLACING);
}

void changed_look(struct database *db)
{
    if (!is_watched(db)) {
        return;
    }
    switch (changed_paths(db)) {
    case PATHS_OURS:
        break;
    case PATHS_GONE:
        changed_begin(db, "the file was deleted or renamed");
        break;
    case PATHS_EMPTY:
        changed_begin(db, "a new, empty file is in its place");
        break;
    case PATHS_OTHER:
        changed_begin(db, "another file was put in its place");
        break;
    case PATHS_BESIDE:
        changed_begin(db, "the -wal or the -shm was deleted, cut or replaced");
        break;
    }
}

bool changed_has_file(const struct session *s, bool lately)
{
    struct database *db = s->db;
    struct stat st;

    if (stat(db->path, &st) != 0 || st.st_dev != s->dev ||
        st.st_ino != s->inode) {
        return false;
    }
    if (!lately || db->apply == NULL ||
        (is_watched(db) && apply_check_identity_lately(db->apply) != 0)) {
        changed_look(db);
    }
    /* The file that the session creates is the database, unless it takes the
     * place of a file that was deleted. */
    if (db->apply == NULL && db->copy.state != DB_RESTORING) {
        db->files.device = s->dev;
        db->files.inode = s->inode;
    }
    return true;
}

/* ---- files that programs make -------------------------------------------- */

static int64_t size_of(const char *path, const char *suffix)
{
    char name[PATH_MAX + 16];
    struct stat st;

    snprintf(name, sizeof name, "%s%s", path, suffix);
    return stat(name, &st) == 0 ? st.st_size : 0;
}

bool file_is_whole(const char *path)
{
    uint8_t head[100];
    uint32_t page_size;

    if (unlocked_file_read(path, head, sizeof head) != (int)sizeof head ||
        memcmp(head, "SQLite format 3", 16) != 0) {
        return false;
    }
    page_size = base_header_page_size(head);
    if (page_size == 0) {
        return false;
    }
    /* The number of pages counts when it is as new as the last change. The rest
     * of them may be in the -wal. */
    return memcmp(head + 24, head + 92, 4) != 0 ||
           size_of(path, "") >= (int64_t)get_be32(head + 28) * page_size ||
           size_of(path, "-wal") > 0;
}

bool file_has_come(const struct database *db)
{
    return (db->copy.kind == FILE_MISSING || db->copy.kind == FILE_EMPTY) &&
           size_of(db->path, "") > 0;
}
