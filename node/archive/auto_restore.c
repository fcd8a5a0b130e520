/* -archive-restore. A wanted row is a row of the index whose database the
 * cluster lacks (wanted.h). The steps are:
 *
 * 1. Read the index. The indexer does that for the node's own archive, and this
 *    file for -archive-restore-from. No database is enrolled before that.
 * 2. Attach the file of each wanted row in -db-dir, under the row's name. A
 *    database of -db-path is attached already.
 * 3. When copy_plan() schedules it, download the database in one of
 *    AUTO_RESTORES_MAX threads. An existing file is replaced only if it has no
 *    tables; other content that differs from the archive is reported as a
 *    failure.
 * 4. Once the file has the row's checksum, it is enrolled like any other.
 *
 * A failed download is repeated after a second if the storage is unavailable,
 * and otherwise after a minute. Several nodes do all this at once and get equal
 * files. If the cluster learns the name meanwhile, the download is cancelled
 * and the copy is fetched from a peer. */
#include "node/archive/auto_restore.h"

#include <inttypes.h>
#include <stdio.h>

#include "archive/timestamp.h"
#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/archive/complete_volume.h"
#include "node/archive/former_names.h"
#include "node/archive/wanted.h"
#include "node/catalog/db_group.h"
#include "node/catalog/detach.h"
#include "node/copy/applier.h"
#include "node/core/catalog.h"
#include "node/directory/folder_attach.h"
#include "node/directory/location.h"
#include "replication/copy/plan.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"

/* A failure other than an outage would repeat a whole download. */
#define OTHER_RETRY_US 60000000u
#define HOSTED_PER_TICK 32u

static struct auto_restore *auto_restore_of(struct task *task)
{
    return LIST_ENTRY(task, struct auto_restore, task);
}

void auto_restore_failed(struct archiver *a, struct wanted *w, const char *why)
{
    struct auto_restores *all = &a->auto_restores;
    size_t size = strlen(why) + DB_NAME_MAX + sizeof ": ";

    if (archiver_now_us(a) >= all->log_us) {
        all->log_us = archiver_now_us(a) + 10 * SECOND_US;
        log_error("archive_restore_failed", "db=%s why=\"%s\"",
                  w != NULL ? w->row.name : "-", why);
    }
    if (w == NULL) {
        snprintf(all->read_failure, sizeof all->read_failure, "%s", why);
    } else {
        w->failure = must_grow(w->failure, size);
        snprintf(w->failure, size, "%s: %s", w->row.name, why);
    }
}

/* ---- what a local database waits for ------------------------------------- */

/* A program that starts before the node can leave a file without tables. */
static bool is_vacant(const struct database *db)
{
    return !copy_has_content(&db->copy) ||
           (!copy_is_busy(db) && copy_is_blank(db));
}

static bool is_unenrolled(const struct archiver *a, const struct database *db)
{
    return a != NULL && a->options->restore && db->m == NULL &&
           db->copy.import.phase == IMPORT_NONE;
}

static bool is_in_place(const struct archiver *a, const struct wanted *w,
                        const struct database *db)
{
    return strcmp(db->name, w->row.name) == 0 && wanted_fits_path(a, w, db);
}

/* Returns the row that `db` waits for, or NULL. */
static struct wanted *awaited_by(const struct archiver *a,
                                 const struct database *db)
{
    struct wanted *w = is_unenrolled(a, db) ? wanted_for(a, db) : NULL;

    return w != NULL && is_in_place(a, w, db) && !copy_is_busy(db) &&
                   copy_has_content(&db->copy) &&
                   db->checksum.sum == w->row.progress.checksum
               ? NULL
               : w;
}

bool archiver_may_supply(void *node, const struct database *db, char *why,
                         size_t size)
{
    const struct archiver *a = ((const struct node *)node)->archiver;
    const char *problem;

    if (!is_unenrolled(a, db) ||
        (a->auto_restores.is_loaded && awaited_by(a, db) == NULL)) {
        return false;
    }
    if (why == NULL) {
        return true;
    }
    problem = auto_restore_problem(a);
    snprintf(why, size, "it is being looked up in the archive%s%s",
             problem != NULL ? "; " : "", problem != NULL ? problem : "");
    for (unsigned i = 0; i < AUTO_RESTORES_MAX; i++) {
        const struct auto_restore *r = &a->auto_restores.slots[i];

        if (r->request.db == db) {
            snprintf(why, size, "it is being restored from the archive: %u%%",
                     atomic_load(&r->download.percent));
        }
    }
    return true;
}

/* ---- downloads ----------------------------------------------------------- */

static struct auto_restore *find_unused(struct archiver *a)
{
    for (unsigned i = 0; i < AUTO_RESTORES_MAX; i++) {
        if (!task_is_running(&a->auto_restores.slots[i].task)) {
            return &a->auto_restores.slots[i];
        }
    }
    return NULL;
}

static bool is_placed(const struct database *db)
{
    return db->caught_up && db->copy.state == DB_PLACING && !db->copy.stale &&
           !copy_is_busy(db);
}

bool archiver_download_is_due(const struct database *db)
{
    const struct node *n = db->env->data;
    struct archiver *a = n->archiver;
    const struct wanted *w = awaited_by(a, db);

    return w != NULL && !n->stopping && is_placed(db) &&
           is_in_place(a, w, db) && archiver_now_us(a) >= w->retry_us &&
           find_unused(a) != NULL;
}

static int run_download(struct task *task)
{
    struct download *d = &auto_restore_of(task)->download;
    int rv = download_read(d);

    return rv == 0 ? download_install(d) : rv;
}

static void on_downloaded(struct task *task)
{
    struct auto_restore *r = auto_restore_of(task);
    struct archiver *a = r->archiver;
    struct download *d = &r->download;
    struct wanted *w = r->wanted;
    char when[TIMESTAMP_BYTES];

    image_report_saved(w->row.name, d->saved);
    if (d->result == RESULT_DONE) {
        log_warn("archive_restored",
                 "db=%s path=%s history=%016" PRIx64 " txid=%" PRIu64
                 " time=%s",
                 w->row.name, d->path, w->row.history, d->content.txid,
                 timestamp_utc(d->content.time_ms, when));
        stamps_close(&w->stamps);
        w->stamps = d->stamps;
        /* They differ if an unrecorded copy has replaced the row's files. */
        w->row.progress.checksum = d->content.checksum;
    } else {
        stamps_close(&d->stamps);
    }
    if (task->rv != 0 && !atomic_load(&task->cancelled)) {
        auto_restore_failed(a, w, task->storage->why);
        w->retry_us = archiver_now_us(a) +
                      (task->rv == ERR_IO ? SECOND_US : OTHER_RETRY_US);
    }
    if (d->result != RESULT_NOT_DONE) {
        copy_downloaded(r->request.db);
    }
    copy_release(&r->request);
    timing_wake_at(a, 0);
}

void archiver_download(struct node *n, struct database *db)
{
    struct auto_restore *r = find_unused(n->archiver);

    ASSERT(r != NULL && r->request.db == NULL);
    ASSERT(db->m == NULL && is_placed(db));
    r->wanted = wanted_for(n->archiver, db);
    list_remove(&r->wanted->queue_link);
    r->download = (struct download){.storage = r->task.storage,
                                    .row = &r->wanted->row,
                                    .replaces = copy_is_blank(db)};
    applier_abandon(db);
    if (!r->download.replaces && managed_is_protected(db->path)) {
        image_reserve(db->path, &r->wanted->row.access);
    }
    snprintf(r->download.path, sizeof r->download.path, "%s", db->path);
    r->request = (struct copy_request){0};
    copy_hold(db, ACCESS_REPLACE, &r->request);
    atomic_store(&r->task.cancelled, false);
    task_start(&r->task, run_download, on_downloaded);
}

/* ---- names and paths ----------------------------------------------------- */

/* The path is attached again under the row's name, and keeps any file. */
static void take_name(struct archiver *a, struct database *db, struct wanted *w)
{
    const struct database *holder = catalog_find(a->node, w->row.name);
    char why[TEXT_MAX];

    if (holder == NULL) {
        log_warn("renamed",
                 "db=%s to=%s path=%s why=\"the cluster that wrote the archive "
                 "renamed it. The file keeps its path; update any flag that "
                 "uses the old name\"",
                 db->name, w->row.name, db->path);
        detach_begin(db, REMOVAL_DROP_FOREIGN, w->row.name);
    } else if (database_is_of_directory(db) && !copy_has_content(&db->copy) &&
               wanted_find(a, db->name) != NULL) {
        /* Another file needs this name, as after an exchange of names. */
        detach_if_unknown(db);
    } else {
        snprintf(why, sizeof why,
                 "the archive has this database as %s, but that name is in use "
                 "for %.1000s. Stop the node, and remove that file or its flag",
                 w->row.file, holder->path);
        auto_restore_failed(a, w, why);
    }
}

static void refuse_file(struct archiver *a, const struct database *db,
                        struct wanted *w)
{
    char why[TEXT_MAX];

    snprintf(
        why, sizeof why,
        "%.1000s exists and differs from the archived database. To restore "
        "the archive, stop the node and remove the file, also from a "
        "container's image. To keep the file, start without "
        "-archive-restore",
        db->path);
    auto_restore_failed(a, w, why);
}

void auto_restore_step(struct archiver *a, struct database *db)
{
    struct wanted *w = copy_is_leaving(db) ? NULL : awaited_by(a, db);

    for (unsigned i = 0; w == NULL && i < AUTO_RESTORES_MAX; i++) {
        if (a->auto_restores.slots[i].request.db == db) {
            atomic_store(&a->auto_restores.slots[i].task.cancelled, true);
        }
    }
    if (w == NULL || !is_placed(db) || a->node->stopping) {
        return;
    }
    if (!is_in_place(a, w, db)) {
        db_wake_after(db, SECOND_US);
        take_name(a, db, w);
    } else if (!is_vacant(db)) {
        refuse_file(a, db, w);
    } else if (archiver_now_us(a) < w->retry_us) {
        db_wake_after(db, SECOND_US);
    } else if (list_empty(&w->queue_link) && !a->node->env.replica) {
        list_push(&a->auto_restores.queue, &w->queue_link);
        timing_wake_at(a, archiver_now_us(a) + RECHECK_US);
    }
}

static bool belongs_in_directory(const struct archiver *a,
                                 const struct wanted *w)
{
    struct node *n = a->node;

    return n->folder != NULL && !n->options->replica &&
           w->row.file[0] != '\0' &&
           folder_name_refusal(n->folder, w->row.file) == NULL;
}

unsigned auto_restore_count(const struct archiver *a)
{
    unsigned count = 0;

    for_each_wanted (w, a) {
        count += belongs_in_directory(a, w) ||
                 catalog_find(a->node, w->row.name) != NULL;
    }
    return count;
}

const char *auto_restore_problem(const struct archiver *a)
{
    const struct auto_restores *all = &a->auto_restores;

    for_each_wanted (w, a) {
        if (w->failure != NULL &&
            (belongs_in_directory(a, w) ||
             catalog_find(a->node, w->row.name) != NULL)) {
            return w->failure;
        }
    }
    return !all->is_loaded && all->read_failure[0] != '\0' ? all->read_failure
                                                           : NULL;
}

/* Returns true if more files may be waiting. */
static bool host_files(struct archiver *a)
{
    unsigned hosted = 0;

    for_each_wanted (w, a) {
        if (catalog_find(a->node, w->row.name) != NULL || w->flag != NULL) {
            continue;
        }
        location_expect(a->node, w->row.file);
        if (belongs_in_directory(a, w)) {
            (void)folder_attach_known(a->node->folder, w->row.file,
                                      w->row.name);
            hosted += catalog_find(a->node, w->row.name) != NULL;
        }
        if (hosted == HOSTED_PER_TICK) {
            return true;
        }
    }
    return false;
}

static void wake_queued(struct archiver *a)
{
    struct list *queue = &a->auto_restores.queue, *l;

    for (unsigned i = 0; i < AUTO_RESTORES_MAX; i++) {
        if (!task_is_running(&a->auto_restores.slots[i].task) &&
            (l = list_pop(queue)) != NULL) {
            struct database *db = catalog_find(
                a->node, LIST_ENTRY(l, struct wanted, queue_link)->row.name);

            if (db != NULL) {
                db_wake(db);
            }
        }
    }
    if (!list_empty(queue)) {
        timing_wake_at(a, archiver_now_us(a) + RECHECK_US);
    }
}

/* ---- -archive-restore-from ----------------------------------------------- */

static int run_survey(struct task *task)
{
    struct archiver *a = auto_restore_of(task)->archiver;
    struct index_survey *v = &a->auto_restores.survey;
    struct timeline_io io = {.storage = task->storage};
    int rv = index_survey_run(&io, v);

    timeline_io_close(&io);
    return rv;
}

/* Marks the rows to restore: those whose names this cluster has never used. The
 * cluster cannot record its drops and renames in an archive that it only reads.
 */
static int select_unused(struct archiver *a, struct index *x)
{
    former_names_note_start(a);
    for_each_row (row, x) {
        int rv = row_is_recoverable(row) ? former_names_find(a, row->name) : 0;

        if (rv != 0 && rv != ERR_NOT_FOUND) {
            return rv;
        }
        if (rv != 0 && !former_names_report_doubt(a, row->name)) {
            row->state = ROW_UNRESTORED;
        } else if (row->state == ROW_UNRESTORED) {
            row->state = ROW_CURRENT;
        }
    }
    return 0;
}

static void on_surveyed(struct task *task)
{
    struct archiver *a = auto_restore_of(task)->archiver;
    struct index_survey *v = &a->auto_restores.survey;
    int rv = a->stopped ? ERR_CLOSED : task->rv;

    if (rv == 0 && (rv = select_unused(a, &v->head)) != 0) {
        storage_fail(task->storage, rv,
                     "cannot read the .used files in -raft-path: %s. Check its "
                     "disk and permissions",
                     err_str(rv));
    }
    if (rv == 0) {
        memcpy(a->findings.adoption, v->adoption.warning, STORAGE_WHY_BYTES);
        wanted_load(a, &v->head);
    } else if (!a->stopped) {
        auto_restore_failed(a, NULL, task->storage->why);
        a->auto_restores.retry_us = archiver_now_us(a) + SECOND_US;
    }
    index_survey_close(v);
    timing_wake_at(a, 0);
}

static void read_other_archive(struct archiver *a)
{
    struct auto_restores *all = &a->auto_restores;

    if (!db_group_absence_is_certain(a->node)) {
        timing_wake_at(a, archiver_now_us(a) + RECHECK_US);
    } else if (!task_is_running(&all->slots[0].task)) {
        all->survey = (struct index_survey){.choice = a->options->choice,
                                            .recovers = true};
        task_start(&all->slots[0].task, run_survey, on_surveyed);
    }
}

void auto_restore_dispatch(struct archiver *a)
{
    struct auto_restores *all = &a->auto_restores;
    uint64_t now = archiver_now_us(a);

    if (!a->options->restore || a->node->stopping ||
        (!all->is_loaded && a->restores_own)) {
        return;
    }
    wake_queued(a);
    if (now < all->retry_us) {
        timing_wake_at(a, all->retry_us);
    } else if (!all->is_loaded) {
        read_other_archive(a);
    } else if (host_files(a)) {
        timing_wake_at(a, 0);
    } else if (auto_restore_count(a) > 0) {
        all->retry_us = now + SECOND_US;
        timing_wake_at(a, all->retry_us);
    }
}

bool archiver_is_restoring(const struct node *n, char *why, size_t size)
{
    const struct archiver *a = n->archiver;

    if (a == NULL || !a->options->restore ||
        (a->auto_restores.is_loaded && auto_restore_count(a) == 0) ||
        complete_volume_is_recorded(a)) {
        return false;
    }
    if (auto_restore_problem(a) != NULL) {
        snprintf(why, size, "-archive-restore has failed: %s",
                 auto_restore_problem(a));
    } else {
        snprintf(why, size, "-archive-restore is reading the archive");
    }
    return true;
}

static bool hosts_a_database(const struct node *n)
{
    for_each_database (db, n) {
        if (db->m != NULL) {
            return true;
        }
    }
    return false;
}

bool archiver_delays_service(const struct node *n, char *why, size_t size)
{
    const struct archiver *a = n->archiver;

    return archiver_is_restoring(n, why, size) &&
           ((a->auto_restores.is_loaded && auto_restore_problem(a) == NULL) ||
            !hosts_a_database(n));
}
