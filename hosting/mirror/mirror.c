/* Decides in which direction the files move between a local directory and the
 * *mirror*, its copy in a replicated database.
 *
 * While the program runs, its directory is authoritative: every change there is
 * stored in the mirror, and no local file is touched. At any other time the
 * mirror is authoritative, and local differences are saved and undone. A change
 * of the mounts is not the program's work, so it ends the mirroring for that
 * run.
 *
 * Before the program starts, its host *claims* the directory with a commit, and
 * applies all earlier commits. The host is then the *source* until it sees a
 * commit of another host, and keeps the changes that it has queued. A claim
 * needs a valid lease, and records the role's generation. Every other
 * transaction must directly follow the host's own last commit, so a deposed
 * host stores nothing once its successor has claimed the directory.
 *
 * After a crash of the program, any file may be half written, so no further
 * change is queued. The table of stages below has the details. */
#include "hosting/mirror/mirror.h"

#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/invariant.h"
#include "base/local_files.h"
#include "base/out_of_memory.h"
#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

#define RETRY_MS 500
/* A stop waits this long for a failure to end. */
#define GIVE_UP_MS 5000
/* A standby that has been behind for longer does not take the role. */
#define BEHIND_MS 2000
#define IMPORT_SETTLE_MS 600
#define UNWATCHED_SCAN_MS 10000
#define FLAWS_MS 3000

/* ---- the stages ---------------------------------------------------------- */

#define TO(stage) (1u << STAGE_##stage)
#define IN(phase) (1u << MIRROR_##phase)
#define IN_RUN (IN(STARTING) | IN(RUNNING) | IN(STOPPING))

/*      the mirror is right                      |   the directory is right
 *                                               |
 *   COPYING <--> CURRENT                        |
 *      |            | a run begins              |
 *      +------------+--> CLAIMING --> PREPARING --> RUNNING --> STOPPING
 *                                               |      |           |
 *                                               |      +--> CRASHED <+
 *
 * The end of a run leads from each of its stages to COPYING. A mirror process
 * that starts during a run passes through the same stages, but leaves the
 * directory alone (mirror_is_live). A failure changes no stage, because the
 * step is repeated. */
static const struct {
    unsigned may_become;
    unsigned phases; /* After a step, the request has one of these. */
} stages[MIRROR_STAGES] = {
    [STAGE_COPYING] = {TO(CURRENT) | TO(CLAIMING), IN(STANDBY)},
    [STAGE_CURRENT] = {TO(COPYING) | TO(CLAIMING), IN(STANDBY)},
    [STAGE_CLAIMING] = {TO(PREPARING) | TO(COPYING), IN_RUN},
    [STAGE_PREPARING] = {TO(RUNNING) | TO(COPYING), IN_RUN},
    [STAGE_RUNNING] = {TO(STOPPING) | TO(CRASHED) | TO(COPYING),
                       IN(STARTING) | IN(RUNNING)},
    [STAGE_STOPPING] = {TO(CRASHED) | TO(COPYING), IN(STOPPING)},
    [STAGE_CRASHED] = {TO(COPYING), IN_RUN}};

/* The only place where the stage changes. */
static void become(struct mirror *m, enum mirror_stage next)
{
    if (next == m->stage) {
        return;
    }
    ASSERT(stages[m->stage].may_become & 1u << next);
    /* Unless the program has exited in order, the next scan must see all files.
     */
    if (next == STAGE_COPYING && m->stage >= STAGE_RUNNING) {
        m->watcher.needs_scan |= !m->index.position.exited;
    }
    if (next == STAGE_COPYING) {
        upload_cancel(m);
    }
    m->stage = next;
    tickets_rescan(m);
}

static bool has_exited(const struct mirror *m)
{
    return m->request.phase == MIRROR_STOPPING ||
           m->request.phase == MIRROR_STANDBY;
}

static void follow_program(struct mirror *m)
{
    if (m->stage < STAGE_CLAIMING && m->request.phase != MIRROR_STANDBY) {
        become(m, STAGE_CLAIMING);
    } else if (m->stage >= STAGE_RUNNING && m->request.crashed) {
        become(m, STAGE_CRASHED);
    } else if (m->stage == STAGE_RUNNING && has_exited(m)) {
        become(m, STAGE_STOPPING);
    }
}

static bool records_changes(const struct mirror *m)
{
    return (m->stage == STAGE_RUNNING || m->stage == STAGE_STOPPING) &&
           m->index.position.is_source;
}

static void check_invariants(const struct mirror *m)
{
    const struct tickets *t = &m->tickets;

    ASSERT(stages[m->stage].phases & 1u << m->request.phase);
    ASSERT(m->stage < STAGE_RUNNING ||
           (m->stage == STAGE_CRASHED) == m->request.crashed);
    ASSERT(m->large.fd < 0 || (m->stage >= STAGE_RUNNING && !m->failure.set));
    ASSERT(!t->is_idle || (records_changes(m) && !m->failure.set));
    ASSERT(t->lanes[LANE_SMALL].stored <= t->newest &&
           t->lanes[LANE_LARGE].stored <= t->newest);
}

void mirror_doubt_directory(struct mirror *m)
{
    tickets_rescan(m);
    if (m->stage == STAGE_CURRENT) {
        become(m, STAGE_COPYING);
    }
}

struct mirror *mirror_new(const struct mirror_options *options,
                          const struct mirror_root *root)
{
    struct mirror *m = must_alloc(sizeof *m);

    m->options = options;
    m->root = root;
    list_init(&m->directories);
    m->db.sql.failure = &m->failure;
    m->tree.fd = m->state.fd = m->large.fd = m->registration = -1;
    watcher_init(&m->watcher, &options->rules);
    return m;
}

void mirror_join(struct mirror *m, struct mirror *first)
{
    list_push(&first->directories, &m->directories);
}

void mirror_free(struct mirror *m)
{
    list_remove(&m->directories);
    opening_close(m);
    free(m);
}

static void begin(struct mirror *m, bool writes)
{
    m->owners.count = 0;
    files_db_begin(&m->db, m->root->name, writes);
    index_begin(&m->index);
}

static bool end(struct mirror *m)
{
    sql_end(&m->db.sql);
    return index_end(&m->index);
}

/* ---- the first content --------------------------------------------------- */

static bool is_application_new(struct mirror *m)
{
    const struct mirror_options *o = m->options;
    struct stat st;
    struct sql s;
    bool is;

    if (stat(o->database, &st) != 0) {
        return errno == ENOENT;
    }
    if (!sql_open(&s, o->database, SQLITE_OPEN_READONLY, o->vfs, &m->failure)) {
        return false;
    }
    is = sql_run(&s, "SELECT 1 FROM sqlite_schema", "") == NULL;
    sql_close(&s);
    return is && !m->failure.set;
}

/* Fails unless this host may supply the first content. */
static bool check_import(struct mirror *m)
{
    if (tree_has_marker(&m->tree, TREE_IMPORT) ||
        (mirror_is_live(m) && m->db.head.version != 0 &&
         m->db.head.generation == (int64_t)m->request.generation)) {
        return true;
    }
    if (m->db.head.version == 0 && local_files_has_mark(m->root->path)) {
        return failure_set(&m->failure,
                           "%s belongs to another mirror than %s. Check the "
                           "database of -singleton. To begin a new mirror with "
                           "this host's files, run: marmot files import %s",
                           m->root->path, m->options->files_db, m->root->path);
    }
    if (m->db.head.version == 0 && is_application_new(m)) {
        return true;
    }
    return failure_set(
        &m->failure,
        m->db.head.version == 0
            ? "the mirror has no directory \"%s\" yet. Check that name. On the "
              "host that has "
              "the "
              "application's files, run: marmot files import %s"
            : "another host is importing \"%s\". If that host is lost, run on "
              "the host with the best copy: marmot files import %s",
        m->root->name, m->root->path);
}

/* The request must not apply to a later mirror. */
static void end_import(struct mirror *m)
{
    if (!tree_has_marker(&m->tree, TREE_IMPORT)) {
        return;
    }
    tree_set_marker(&m->tree, TREE_IMPORT, false);
    if (!m->failure.set) {
        fprintf(stderr, "marmot: files %s: %s\n", m->root->path,
                m->index.position.is_source
                    ? "the mirror has this host's files"
                    : "not imported, because the mirror already has content");
    }
}

/* ---- following the mirror ------------------------------------------------ */

static bool is_at_head(const struct mirror *m)
{
    return m->db.head.version != 0 &&
           m->index.position.stamp == m->db.head.stamp;
}

/* Returns true if the mirror continues what this host has last seen. */
static bool is_continued(struct mirror *m)
{
    const struct index_position *p = &m->index.position;

    return is_at_head(m) || files_db_has_commit(&m->db, p->version, p->stamp);
}

static void move_to_head(struct mirror *m)
{
    m->index.position.version = m->db.head.version;
    m->index.position.stamp = m->db.head.stamp;
}

static void check_source(struct mirror *m)
{
    struct index_position *p = &m->index.position;
    struct index_row row;

    if (!p->is_source || is_at_head(m) ||
        (is_continued(m) &&
         !files_db_has_other_writer(&m->db, p->version, m->index.id))) {
        return;
    }
    p->is_source = false;
    upload_cancel(m);
    for (enum index_state s = INDEX_SMALL; s <= INDEX_HELD; s++) {
        m->watcher.needs_scan |=
            s != INDEX_REFUSED && index_oldest(&m->index, s, &row);
    }
}

/* An outdated local copy of the database must not pass for a restored one. */
static void begin_reading(struct mirror *m)
{
    begin(m, false);
    if (m->index.position.version != 0 && !is_continued(m)) {
        end(m);
        files_db_wait_current(&m->db);
        begin(m, false);
    }
    location_check(m);
    check_source(m);
}

/* Returns true if the directory has all changes of the mirror. */
static bool follow(struct mirror *m)
{
    struct index_position *p = &m->index.position;
    int64_t oldest = m->db.head.version - FILES_DB_VERSIONS_KEPT;
    int64_t patterns =
        hash_text(m->options->rules.patterns) ^ MIRROR_FILTER_VERSION;
    bool continued = is_continued(m);

    if (!continued || p->patterns != patterns ||
        (p->copied < oldest && p->compared < oldest)) {
        p->diverged |= !continued && p->version != 0 && p->version >= oldest;
        p->patterns = patterns;
        mirror_doubt_directory(m);
        download_restart(m);
    }
    move_to_head(m);
    if (!download_changes(m)) {
        return false;
    }
    m->current_ms = m->now_ms;
    return true;
}

/* Scans, and ends the open transactions. A failure loses the hints. */
static bool scan(struct mirror *m, enum scan_policy policy, bool all)
{
    if (m->failure.set) {
        return end(m);
    }
    if (m->watcher.error != 0 && m->now_ms >= m->scan_ms) {
        m->watcher.needs_scan = true;
        m->scan_ms = m->now_ms + UNWATCHED_SCAN_MS;
    }
    scan_changes(m, policy, all);
    opening_check_mounts(m); /* An unmount must not pass for deletions. */
    m->watcher.needs_scan |= !end(m);
    if (m->import_ms == 0 && !m->failure.set) {
        m->import_ms = m->now_ms;
    }
    return !m->failure.set;
}

/* The steps return true if work is left. */
static bool step_as_standby(struct mirror *m)
{
    begin_reading(m);
    if (!m->db.head.complete) {
        become(m, end(m) && check_import(m) ? STAGE_CURRENT : STAGE_COPYING);
        m->current_ms = m->now_ms;
        return false;
    }
    end_import(m);
    opening_mark(m);
    if (!follow(m)) {
        return end(m);
    }
    if (m->now_ms >= m->flaws_ms && !download_flawed(m)) {
        m->flaws_ms = m->now_ms + FLAWS_MS;
    }
    become(m, scan(m, SCAN_REVERT, false) ? STAGE_CURRENT : STAGE_COPYING);
    return false;
}

/* ---- writing the mirror -------------------------------------------------- */

/* Generations begin again in a new cluster, so a higher one deposes this host
 * only if it follows this run's claim. */
static void check_role(struct mirror *m)
{
    if (clock_boot_us() >= m->request.lease_end_us ||
        (m->stage > STAGE_CLAIMING && is_continued(m) &&
         m->db.head.generation > (int64_t)m->request.generation)) {
        failure_set(&m->failure,
                    "%s is not mirrored, because this host has lost the role",
                    m->root->path);
    }
}

static bool has_claim(const struct mirror *m)
{
    return m->stage > STAGE_CLAIMING && m->db.head.writer == m->index.id &&
           m->db.head.generation == (int64_t)m->request.generation &&
           (m->db.head.complete || m->index.position.is_source);
}

static bool claim(struct mirror *m)
{
    bool imports;

    begin(m, true);
    check_role(m);
    m->import_requested = tree_has_marker(&m->tree, TREE_IMPORT);
    check_source(m);
    imports =
        !m->db.head.complete && check_import(m) && !m->index.position.is_source;
    if (imports) {
        tree_set_marker(&m->tree, TREE_IMPORT, m->tree.fd >= 0);
        files_db_clear(&m->db);
        index_clear(&m->index);
        m->index.position =
            (struct index_position){.is_source = true, .mounts = m->run_mounts};
        m->import_ms = 0;
        m->watcher.needs_scan = true;
    }
    location_check(m);
    location_record(m);
    m->db.head.writer = m->index.id;
    m->db.head.generation = (int64_t)m->request.generation;
    files_db_commit(&m->db);
    if (imports) {
        move_to_head(m);
    }
    if (!end(m)) {
        return false;
    }
    if (m->stage == STAGE_CLAIMING) {
        become(m, STAGE_PREPARING);
    }
    opening_mark(m);
    return true;
}

/* If the directory is live already, the index, the database or the mirror
 * process was replaced. An import can be large, so its scan follows the start
 * of the program. */
static void become_source(struct mirror *m)
{
    struct index_position *p = &m->index.position;
    bool reverts = m->db.head.complete && !mirror_is_live(m);

    index_restart_clock(&m->index, m->now_ms);
    m->import_ms = 0;
    if (!m->request.crashed && (m->db.head.complete || !m->import_requested)) {
        scan(m, reverts ? SCAN_REVERT : SCAN_RECORD,
             m->request.phase != MIRROR_RUNNING);
    }
    if (end(m) && !m->request.crashed) {
        p->is_source = true;
        p->exited = false;
        p->mounts = m->run_mounts;
    }
    tickets_rescan(m);
    if (index_end(&m->index)) {
        become(m, m->stage == STAGE_PREPARING ? STAGE_RUNNING : m->stage);
        follow_program(m);
        /* Version 1.0.0 did not store it. */
        watcher_add_hint(&m->watcher, MIRROR_TOP, m->now_ms);
    }
}

/* A file that had just changed at the scan joins its queue a moment later. */
static bool completes_import(struct mirror *m)
{
    int64_t queued_ms =
        m->import_ms + (m->import_requested ? IMPORT_SETTLE_MS : 0);

    return !m->db.head.complete && m->import_ms != 0 &&
           (m->now_ms >= queued_ms || m->request.phase == MIRROR_STOPPING) &&
           upload_oldest_ms(m) > queued_ms;
}

static void store(struct mirror *m)
{
    begin(m, true);
    if (is_at_head(m)) {
        upload_changes(m);
        m->db.head.complete |= completes_import(m);
        files_db_commit(&m->db);
        move_to_head(m);
        m->index.position.copied = m->db.head.version;
    }
    end(m);
}

static bool step_as_active(struct mirror *m)
{
    bool due, needs_survey = false;

    begin_reading(m);
    if (!has_claim(m)) {
        return end(m) && claim(m);
    }
    if (!follow(m)) {
        return end(m);
    }
    if (m->stage == STAGE_PREPARING || !m->index.position.is_source) {
        become_source(m);
        needs_survey = records_changes(m);
    }
    if (m->db.head.complete) {
        end_import(m);
    }
    due =
        m->index.position.is_source &&
        (completes_import(m) || upload_is_due(m) ||
         (m->request.phase == MIRROR_RUNNING && files_db_has_garbage(&m->db)));
    if (end(m) && due) {
        store(m);
    }
    if (records_changes(m) && is_at_head(m) && !m->watcher.needs_scan &&
        !m->failure.set) {
        tickets_note_progress(m);
    }
    return due || needs_survey;
}

/* The program's changes are queued even while the database is unavailable. */
static bool record_changes(struct mirror *m)
{
    struct index_position *p = &m->index.position;
    bool exited = m->stage == STAGE_STOPPING;

    if (!records_changes(m) ||
        (m->request.phase == MIRROR_STANDBY && p->exited)) {
        return true;
    }
    /* inotify misses a write through a hard link that is outside the
     * directory, or is deleted at once. */
    if (exited && !p->exited) {
        m->sweep = (struct sweep){.is_active = true};
        m->watcher.needs_scan |=
            !m->request.hands_over || m->watcher.error != 0;
    }
    index_begin(&m->index);
    p->exited = exited;
    return scan(m, SCAN_RECORD, exited);
}

bool mirror_scan_again(struct mirror *m, int64_t now_ms, bool awaited)
{
    struct watcher *w = &m->watcher;
    bool scanned = true;

    m->now_ms = now_ms;
    if (!records_changes(m) || !opening_directory(m) || !records_changes(m)) {
        m->tickets.is_idle = false;
        return false;
    }
    watcher_read(w, now_ms);
    if (w->has_renames ||
        watcher_has_selected(w, now_ms,
                             awaited ? WATCHER_AWAITED : WATCHER_DUE)) {
        m->tickets.is_idle = false;
        m->scans_awaited = awaited;
        scanned = record_changes(m);
        m->scans_awaited = false;
    }
    return scanned;
}

/* ---- one step ------------------------------------------------------------ */

static bool try_step(struct mirror *m)
{
    bool more, surveys_again;

    m->failure.set = false;
    tickets_begin_step(m);
    m->survey = (struct survey){
        .queued_ms = INT64_MAX, .awaited_ms = INT64_MAX, .large_ms = INT64_MAX};
    more = opening_directory(m) && record_changes(m);
    surveys_again = more && records_changes(m) &&
                    m->request.phase != MIRROR_STANDBY && survey_directories(m);
    if (m->request.phase == MIRROR_STANDBY && m->stage >= STAGE_CLAIMING) {
        become(m, STAGE_COPYING);
    }
    more = more && opening_database(m) &&
           (m->request.phase == MIRROR_STANDBY ? step_as_standby(m)
                                               : step_as_active(m));
    if (!m->failure.set) {
        m->failed_ms = 0;
        return more || surveys_again;
    }
    /* A connection to a database that was repaired fails permanently. */
    sql_close(&m->db.sql);
    upload_cancel(m);
    growth_owe_all(m);
    tickets_rescan(m);
    m->failed_ms = m->failed_ms != 0 ? m->failed_ms : m->now_ms;
    m->retry_ms = m->now_ms + RETRY_MS;
    return false;
}

static bool is_ready(const struct mirror *m, bool more)
{
    if (m->request.phase == MIRROR_STOPPING) {
        return m->failure.set
                   ? m->remounted || m->now_ms - m->failed_ms >= GIVE_UP_MS
                   : !more;
    }
    if (m->request.phase == MIRROR_STANDBY) {
        return !m->failure.set && m->stage == STAGE_CURRENT &&
               m->now_ms - m->current_ms < BEHIND_MS;
    }
    return m->stage >= STAGE_RUNNING;
}

bool mirror_step(struct mirror *m, const struct mirror_request *request,
                 int64_t now_ms, struct mirror_report *report)
{
    bool more;

    if (request->phase != m->request.phase || request->run != m->request.run) {
        m->retry_ms = m->scan_ms = m->failed_ms = 0;
    }
    /* A connection belongs to the instance under which it was opened. */
    if (request->run != m->request.run) {
        sql_close(&m->db.sql);
        become(m, STAGE_COPYING);
    }
    m->request = *request;
    m->now_ms = now_ms;
    follow_program(m);
    more = now_ms >= m->retry_ms && try_step(m);
    check_invariants(m);
    report->ready &= is_ready(m, more);
    mirror_report_problems(m, report);
    return more;
}

void mirror_record_exit(struct mirror *m, const struct mirror_request *request,
                        int64_t now_ms)
{
    if (m->stage != STAGE_RUNNING || request->run != m->request.run) {
        return;
    }
    m->request = *request;
    m->now_ms = now_ms;
    m->failure.set = false;
    follow_program(m);
    (void)(m->stage == STAGE_STOPPING && opening_directory(m) &&
           record_changes(m));
}

int mirror_events_descriptor(const struct mirror *m)
{
    return records_changes(m) && !m->failure.set ? m->watcher.fd : -1;
}

bool mirror_read_events(struct mirror *m, int64_t now_ms)
{
    return watcher_read(&m->watcher, now_ms) &&
           watcher_has_selected(&m->watcher, now_ms, WATCHER_DUE);
}
