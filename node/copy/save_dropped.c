/* A dropped database is saved as one complete file, PATH.dropped-<time>, which
 * no program opens by mistake. If readers keep part of the content in the -wal,
 * the file and the -wal are merged into a copy. If there is no disk space for
 * the copy, the -wal is renamed together with the file.
 *
 * A file with a hard link is copied too. Otherwise a program could change the
 * saved file through its link, and the link could never become a database. */
#include "node/copy/save_dropped.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "node/copy/db_state.h"
#include "node/copy/replaced.h"
#include "node/core/job.h"
#include "replication/database.h"
#include "vfs/file/displace.h"
#include "vfs/file/image/image.h"
#include "vfs/file/rescue.h"
#include "vfs/file/wal_owner.h"

struct copy_job {
    struct job job;
    char copy[PATH_MAX];
    struct file_identity source;
};

/* ---- copying ------------------------------------------------------------- */

static bool has_foreign_link(const char *path)
{
    struct stat st;

    return probe_stat(path, &st) == 0 &&
           st.st_nlink > (image_is_linked(path, &st) ? 2u : 1u);
}

static void run_copy(struct job *job)
{
    struct copy_job *c = LIST_ENTRY(job, struct copy_job, job);
    struct database *db = job->db;
    bool complete;

    rescue_identify(db->apply, &c->source);
    job->rv = apply_checkpoint_all(db->apply, &complete);
    if ((job->rv == 0 || job->rv == ERR_BUSY) &&
        (!complete || has_foreign_link(db->path))) {
        job->rv = image_keep_aside(db->path, db->apply, c->copy);
    }
}

static void discard_outdated_copy(struct database *db)
{
    if (db->saved->whole_copy != NULL && db->saved->whole_copy[0] != '\0') {
        (void)unlink(db->saved->whole_copy);
    }
    free(db->saved->whole_copy);
}

static void copy_done(struct job *job)
{
    struct copy_job *c = LIST_ENTRY(job, struct copy_job, job);
    struct database *db = job->db;

    if (job->rv != 0) {
        log_warn("put_aside",
                 "db=%s path=%s why=\"it has readers or a hard link, and "
                 "cannot be copied (%s). Keep its -wal with it\"",
                 db->name, db->path, err_str(job->rv));
        c->copy[0] = '\0';
    }
    discard_outdated_copy(db);
    db->saved->copied = c->source;
    db->saved->whole_copy = strdup(c->copy);
    if (db->saved->whole_copy == NULL) {
        node_fatal(job->node, "out of memory");
    }
    node_wake(job->node, db);
    free(c);
}

/* A program whose commit was accepted before the drop can write it to the WAL
 * during the copy, which is then repeated. */
bool save_dropped_needs_copy(const struct database *db)
{
    uint32_t frames, backfilled;

    if (db->apply == NULL) {
        return false;
    }
    apply_frames(db->apply, &frames, &backfilled);
    return (backfilled < frames || has_foreign_link(db->path)) &&
           (db->saved->whole_copy == NULL || frames != db->saved->frames);
}

void save_dropped_copy(struct node *n, struct database *db)
{
    struct copy_job *c = must_alloc(sizeof *c);
    uint32_t backfilled;

    apply_frames(db->apply, &db->saved->frames, &backfilled);
    job_start(n, db, &c->job, run_copy, copy_done);
}

/* ---- renaming ------------------------------------------------------------ */

/* A -wal or -shm left at the path would be mistaken for the next database's. */
void save_dropped_clear_sidecars(const struct database *db, const char *aside)
{
    char from[PATH_MAX + 8], to[PATH_MAX + 72];

    sidecar_path(from, sizeof from, db->path, SIDECAR_WAL);
    if (aside == NULL) {
        unlink(from);
    } else {
        sidecar_path(to, sizeof to, aside, SIDECAR_WAL);
        (void)rename(from, to);
    }
    sidecar_path(from, sizeof from, db->path, SIDECAR_SHM);
    unlink(from);
}

void save_dropped_note_end(struct database *db, uint64_t txid)
{
    db->saved->last_txid = txid;
}

void save_dropped_note_swap(struct node *n, const struct database *db)
{
    if (db->saved->before_swap != NULL) {
        replaced_record(n, db->name, db->saved->before_swap, REPLACED_ACCEPTED);
    }
}

static bool has_last_commit(const struct database *db)
{
    return db->saved->last_txid != 0 && db->copy.located &&
           db->copy.at.position.txid == db->saved->last_txid;
}

static void report_saved(const char *name, const char *aside, bool current)
{
    log_warn("put_aside",
             "db=%s path=%s why=\"dropped; delete this file when you no longer "
             "need it%s\"",
             name, aside,
             current ? ""
                     : ". It may lack the last commits, so prefer the file of "
                       "the host that wrote last");
}

void save_dropped(const struct node *n, const struct database *db, bool stays,
                  char aside[PATH_MAX])
{
    const char *copy = db->saved->whole_copy;
    bool copied = copy != NULL && copy[0] != '\0';

    if (saved_file_make(copied ? copy : db->path, db->path, SAVED_DROPPED,
                        stays && !copied ? SAVED_BY_LINK : SAVED_BY_RENAME,
                        aside) != 0) {
        aside[0] = '\0';
        return;
    }
    if (!copied) {
        save_dropped_clear_sidecars(db, aside);
    } else if (!stays) {
        (void)displace_remove(db->path, db->saved->copied);
        save_dropped_clear_sidecars(db, NULL);
    }
    if (db->catalog.replaced && db->copy.successor != NULL && !n->stopping) {
        image_reserve(db->path, NULL);
    }
    (void)folder_sync_of(db->path);
    if (node_is_follower(n)) {
        log_warn("follower_saved",
                 "path=%s saved=%s why=\"the source has no such database, and "
                 "the file may have commits that the cluster lacks\"",
                 db->path, aside);
    } else {
        report_saved(db->name, aside, has_last_commit(db));
    }
    if (db->catalog.replaced) {
        replaced_record(n, db->name, aside, REPLACED_ACCEPTED);
    }
}

void save_dropped_finish(const char *path)
{
    char sidecar[PATH_MAX + 8];

    if (probe_path(path) != ERR_NOT_FOUND) {
        return;
    }
    unlink(sidecar_path(sidecar, sizeof sidecar, path, SIDECAR_SHM));
    sidecar_path(sidecar, sizeof sidecar, path, SIDECAR_WAL);
    if (probe_path(sidecar) == 0) {
        (void)wal_owner_save(sidecar);
    }
}

int save_dropped_unattached(const char *name, const char *path)
{
    char aside[PATH_MAX];
    int rv = image_vacate_dropped(path, aside);

    if (rv == 0) {
        report_saved(name, aside, false);
    }
    return rv;
}
