/* A look at a database makes two comparisons. The first is between the files at
 * its path and those that the node has open, and finds a file that was deleted,
 * emptied or replaced, or that has lost its -wal or -shm. The second uses the
 * stamp, the node's record of how it left the file (vfs/file/stamp.h), and
 * finds a write to the file itself. If a file cannot be examined, nothing is
 * concluded.
 *
 * A session names the device and inode of the file that it has opened. It is
 * refused unless that file is at the path, and each commit is preceded by a new
 * look. While the node has not opened a new database yet, the inode of the
 * session's file stands in for the open file. */
#include "node/copy/changed.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/inode.h"
#include "base/log.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/copy/db_state.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "vfs/file/base_files.h"
#include "vfs/file/late_log.h"
#include "vfs/file/stamp.h"

enum paths_are changed_paths(const struct database *db)
{
    struct stat st;
    int rv;

    if (db->apply != NULL) {
        return rescue_look(db->apply);
    }
    rv = probe_stat(db->path, &st);
    if (rv != 0) {
        return rv == ERR_NOT_FOUND ? PATHS_GONE : PATHS_UNKNOWN;
    }
    /* A session has made the file, which is not open here yet. */
    if (db->files->inode == 0 ||
        inode_is(&st, db->files->device, db->files->inode)) {
        return PATHS_OURS;
    }
    return st.st_size == 0 ? PATHS_EMPTY : PATHS_OTHER;
}

void changed_forget_file(struct database *db)
{
    db->files->inode = 0;
}

void changed_note_slot_file(struct database *db, int fd)
{
    struct stat st;

    db->files->slot = fstat(fd, &st) == 0 ? st.st_ino : 0;
}

void changed_forget_path(struct database *db)
{
    db->files->inode = db->files->socket = 0;
    db->files->sidecars = (struct db_sidecars){0};
}

/* Returns true if the node has accounted for each commit of its own in the WAL,
 * and neither a session nor a job can add one. */
static bool wal_is_settled(const struct database *db)
{
    return !copy_is_busy(db) && db->apply != NULL && !db->copy.stale &&
           slot_is_free(db) && list_empty(&db->copy.pending);
}

void changed_look_at_logs(struct database *db)
{
    if ((db->copy.state == DB_READY || db->copy.state == DB_RESTORING) &&
        wal_is_settled(db) && late_log_find(db->apply)) {
        (void)changed_look(db);
    }
}

void changed_report(struct database *db, enum path_change change)
{
    if (!copy_file_changed(db, change)) {
        return;
    }
    log_warn("files_changed", "db=%s path=%s why=\"%s\"", db->name, db->path,
             copy_blocked_text(&db->copy));
    db->enrollment.drop_sent_us = 0;
    log_once_reset(&db->files->failure_log);
    if (db->apply != NULL &&
        (change == PATH_EMPTIED || change == PATH_REPLACED)) {
        if (wal_is_settled(db)) {
            (void)late_log_save_wal(db->apply);
        }
        rescue_clear(db->apply);
    }
}

/* The hashes of a stale copy cannot tell whether pages have changed. */
static bool is_written(const struct database *db)
{
    enum foreign_write found =
        gate_is_exclusive(&db->copy.gate) || db->apply == NULL
            ? FOREIGN_NONE
            : stamp_compare(db->apply);

    return found == FOREIGN_OVERWRITTEN ||
           (found == FOREIGN_TOUCHED && db->copy.state == DB_READY &&
            !db->copy.stale);
}

bool changed_look(struct database *db)
{
    static const enum path_change changes[] = {
        [PATHS_GONE] = PATH_DELETED,
        [PATHS_EMPTY] = PATH_EMPTIED,
        [PATHS_OTHER] = PATH_REPLACED,
        [PATHS_BESIDE] = PATH_SIDECAR_LOST,
    };
    enum paths_are what = copy_is_watched(db) ? changed_paths(db) : PATHS_OURS;

    if (what == PATHS_UNKNOWN) {
        return false;
    }
    if (what != PATHS_OURS) {
        changed_report(db, changes[what]);
    } else if (copy_is_watched(db) && is_written(db)) {
        changed_report(db, PATH_WRITTEN);
    }
    return true;
}

static void note_sidecars(struct database *db)
{
    static const char *const suffixes[] = {SIDECAR_WAL, SIDECAR_SHM};
    struct db_sidecars *seen = &db->files->sidecars;
    char path[PATH_MAX + 8];
    struct stat st;

    for (unsigned i = 0; i < 2; i++) {
        uint64_t inode;

        snprintf(path, sizeof path, "%s%s", db->path, suffixes[i]);
        inode = stat(path, &st) == 0 ? st.st_ino : 0;
        seen->moved |= seen->inodes[i] != 0 && seen->inodes[i] != inode;
        seen->inodes[i] = inode;
    }
}

bool changed_sidecars_moved(struct database *db)
{
    bool moved;

    if (!list_empty(&db->sessions)) {
        note_sidecars(db);
    }
    moved = db->files->sidecars.moved;
    db->files->sidecars = (struct db_sidecars){0};
    return moved;
}

bool changed_has_file(const struct session *s, bool lately)
{
    struct database *db = s->db;
    struct stat st;

    if (stat(db->path, &st) != 0 || !inode_is(&st, s->dev, s->inode)) {
        return false;
    }
    if ((!lately || db->apply == NULL ||
         (copy_is_watched(db) &&
          apply_check_identity_lately(db->apply) != 0)) &&
        !changed_look(db)) {
        return false;
    }
    /* The file that the session creates is the database, unless it takes the
     * place of a file that was deleted. */
    if (db->apply == NULL && db->copy.state != DB_RESTORING) {
        db->files->device = s->dev;
        db->files->inode = s->inode;
        note_sidecars(db);
    }
    return true;
}

bool changed_is_moved(const struct session *s)
{
    struct stat st;
    int rv = probe_stat(s->db->path, &st);

    return rv == 0 ? !inode_is(&st, s->dev, s->inode) : rv == ERR_NOT_FOUND;
}

void changed_refuse(struct session *s,
                    void (*refuse)(struct session *s, uint8_t reason,
                                   const char *text))
{
    if (changed_is_moved(s)) {
        refuse(s, REASON_MOVED, CHANGED_MOVED_TEXT);
    } else {
        refuse(s, REASON_BUSY,
               "the node cannot examine the database's files. Check the disk, "
               "and the node's access to their directory");
    }
}

bool changed_refuses_commit(struct session *s)
{
    if (!changed_has_file(s, false)) {
        changed_refuse(s, proposal_refuse);
        return true;
    }
    if (s->db->copy.state == DB_RESTORING) {
        proposal_refuse(s, REASON_BUSY, copy_blocked_text(&s->db->copy));
        return true;
    }
    return false;
}

/* ---- files that programs make -------------------------------------------- */

static int64_t size_of(const char *path, const char *suffix)
{
    char name[PATH_MAX + 16];
    struct stat st;

    snprintf(name, sizeof name, "%s%s", path, suffix);
    return stat(name, &st) == 0 ? st.st_size : 0;
}

bool file_has_come(const struct database *db)
{
    return (db->copy.kind == FILE_MISSING || db->copy.kind == FILE_EMPTY) &&
           size_of(db->path, "") > 0;
}
