/* Decides when the events of each database are written. jobs.c runs that work.
 * Three txids describe the progress:
 *
 *   upto        Transactions up to here may become visible in the database,
 *               because their events are written or given up.
 *   lines.last  The events are durable up to here. If it is below `upto`, a gap
 *               event or a detached job (jobs.c) supplies the rest.
 *   shown.last  Readers may read up to here. It advances only when the database
 *               file has the transaction, so a query finds the event's rows.
 *
 * Each step of a database opens its event log if necessary, and follows a
 * rename. It then writes the events for which a commit is waiting, or else a
 * gap that is due, or else lets the decoder scan the database in advance.
 *
 * Events never block commits for long. A job is detached after a writer has
 * waited 3 s. If no job can start for 5 s, or the event log cannot be opened,
 * `upto` advances without events, and those transactions become a gap. */
#include "node/changes/changes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/inode.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/changes/publish.h"
#include "node/changes/subscription.h"
#include "node/core/history.h"
#include "node/core/job.h"
#include "node/core/owner.h"
#include "node/core/wake.h"
#include "replication/commit/proposals.h"

#define KEEP_BYTES (1ull << 30) /* This is the default of -changes-keep. */
/* A commit waits this long for its answer while no event job can start. */
#define WAIT_MAX_US 5000000u
#define DETACH_US 3000000u /* A writer waits this long for an event job. */
/* Writing events is retried after this delay, for example on a full disk. */
#define RETRY_FULL_US 1000000u
/* A local program makes its commit visible without notifying the node, which
 * therefore polls at this interval. */
#define SEEN_US 2000u

static void unlock_directory(struct node *n)
{
    if (n->changes->lock != NULL) {
        closedir(n->changes->lock);
        n->changes->lock = NULL;
    }
}

/* Creates and locks the directory, unless the node holds it already. Returns
 * -EBUSY if another node does. A file system without locks is accepted. */
static int try_lock_directory(struct node *n)
{
    const char *path = n->options->changes;
    struct stat held;
    int rv;

    if (n->changes->lock != NULL &&
        fstat(dirfd(n->changes->lock), &held) == 0 &&
        inode_is_at(&held, path)) {
        return access(path, R_OK | W_OK | X_OK) == 0 ? 0 : -errno;
    }
    unlock_directory(n);
    rv = folder_make(path);
    if (rv != 0) {
        return rv;
    }
    if (access(path, R_OK | W_OK | X_OK) != 0 ||
        (n->changes->lock = opendir(path)) == NULL) {
        return -errno;
    }
    owner_close_directory(n->options, path);
    rv = flock(dirfd(n->changes->lock), LOCK_EX | LOCK_NB) == 0 ? 0 : -errno;
    if (rv == -EWOULDBLOCK) {
        unlock_directory(n);
        return -EBUSY;
    }
    if (rv != 0) {
        log_warn("changes_unlocked",
                 "path=%s why=\"cannot lock the directory: %s. Make sure that "
                 "no other node uses it\"",
                 path, err_str(rv));
    }
    return 0;
}

static int lock_directory(struct node *n)
{
    n->changes->error = try_lock_directory(n);
    return n->changes->error;
}

int changes_start(struct node *n, char *why, size_t size)
{
    int rv;

    if (n->options->changes[0] == '\0') {
        return 0;
    }
    n->changes = must_alloc(sizeof *n->changes +
                            n->options->changes_skip.n * sizeof(unsigned));
    list_init(&n->changes->readers);
    list_init(&n->changes->unreadable);
    rv = lock_directory(n);
    if (rv == -EBUSY) {
        snprintf(why, size,
                 "-changes %s: another node is using it. Give each node its "
                 "own directory",
                 n->options->changes);
        return rv;
    }
    if (rv != 0) {
        log_error("changes_lost",
                  "why=\"-changes %s: %s. Name a directory that this user can "
                  "write or create\": commits continue, and a gap event marks "
                  "the missing transactions",
                  n->options->changes, err_str(rv));
    }
    return 0;
}

void changes_tick(struct node *n)
{
    if (n->changes != NULL) {
        if (n->changes->error != 0) {
            (void)lock_directory(n);
        }
        publish_tick(n); /* It reopens the readers of renamed databases. */
        follow_tick(n);
    }
}

void changes_shutdown(struct node *n)
{
    if (n->changes != NULL) {
        unlock_directory(n);
        free(n->changes);
    }
}

bool changes_have_readers(const struct node *n)
{
    return n->changes != NULL && !list_empty(&n->changes->readers);
}

void changes_serve(struct pane_source *source)
{
    source->sinks = publish_status;
    source->event_log_open = follow_open;
    source->lines_read = follow_read;
    source->event_log_close = follow_close;
}

void changes_see(const struct database *db, struct pane_database *out)
{
    const struct capture *c = db->capture;

    if (c != NULL) {
        out->tells_changes = true;
        out->changes_txid = c->shown.last;
        out->changes_lines = c->counted.events;
        out->changes_lost = c->counted.lost;
    }
}

static bool changes_busy(const struct database *db)
{
    return db->capture != NULL && db->capture->job != NULL;
}

void changes_rest(struct database *db)
{
    if (db->capture != NULL && db->capture->open) {
        event_log_rest(&db->capture->lines);
    }
}

/* ---- the files ----------------------------------------------------------- */

void changes_history(const struct node *n, const struct uuid *db,
                     char text[ROWS_HISTORY_BYTES])
{
    struct uuid cluster =
        n->groups != NULL ? groups_cluster(n->groups) : n->last_cluster;

    snprintf(text, ROWS_HISTORY_BYTES, "%016" PRIx64, history_of(&cluster, db));
}

int changes_path(const struct node *n, const char *name, char path[PATH_MAX])
{
    int len = snprintf(path, PATH_MAX, "%s/%s", n->options->changes, name);

    return len > 0 && len < PATH_MAX ? 0 : -ENAMETOOLONG;
}

void changes_say_lost(struct capture *c, const char *why)
{
    if (log_once(&c->failure_log)) {
        log_error("changes_lost",
                  "db=%s why=\"%s\": commits continue, and a gap event marks "
                  "the missing transactions",
                  c->name, why);
    }
}

/* Renames the directory of events after the database has been renamed. */
static void follow_name(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    char old[PATH_MAX], new[PATH_MAX];

    if (c->open) {
        event_log_close(&c->lines);
        c->open = false;
    }
    c->open_at_us = 0;
    c->learnt = false; /* Other patterns may match the new name. */
    if (changes_path(n, c->name, old) == 0 &&
        changes_path(n, db->name, new) == 0 &&
        probe_path(new) == ERR_NOT_FOUND) {
        /* If this fails, the new events begin with a gap. */
        (void)rename(old, new);
    }
    snprintf(c->name, sizeof c->name, "%s", db->name);
}

/* open_lines() then finds the events that remain, and a gap follows them. */
static void close_damaged_log(struct node *n, struct capture *c)
{
    changes_say_lost(c, "another program deleted or truncated the event files");
    event_log_close(&c->lines);
    c->open = false;
    c->open_at_us = 0;
    c->learnt = false;
    c->shown = c->next = (struct lines_shown){0};
    follow_invalidate(n, c->name);
}

/* Readers receive durable events only once the local file has the transaction,
 * so a query that follows an event finds its rows. */
void changes_show(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    const struct lines_shown told = {c->lines.last, c->lines.first,
                                     c->lines.size, c->lines.oldest};

    changes_take_report(n, db);
    c->counted.events = c->events;
    c->counted.lost = c->lost;
    if (!c->open || told.last == c->shown.last) {
        return;
    }
    if (c->next.last <= c->shown.last) {
        c->next = told;
    }
    if (c->next.last <= db->copy.at.position.txid) {
        c->shown = c->next;
        c->next = told;
        follow_wake(n, db);
        publish_wake(n, &c->of);
    }
    if (c->shown.last != told.last && db->copy.state == DB_READY) {
        db->env->wake_after(db->env->data, db, SEEN_US);
    }
}

static bool open_lines(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    char history[ROWS_HISTORY_BYTES], dir[PATH_MAX], why[PATH_MAX + 100];
    uint64_t now = n->env.now_us(n);
    int rv;

    if (c->open || now < c->open_at_us) {
        return c->open;
    }
    c->open_at_us = now + RETRY_FULL_US;
    rv = lock_directory(n);
    rv = rv != 0 ? rv : changes_skip_open(n, db);
    if (rv != 0) {
        snprintf(why, sizeof why, "%s/.skip: %s", n->options->changes,
                 err_str(rv));
        changes_say_lost(c, why);
        return false;
    }
    changes_history(n, &db->m->uuid, history);
    rv = changes_path(n, db->name, dir);
    if (rv == 0) {
        rv = event_log_open(
            &c->lines, dir, history,
            n->options->changes_keep ? n->options->changes_keep : KEEP_BYTES);
    }
    if (rv != 0) {
        snprintf(why, sizeof why, "%s: %s", dir, err_str(rv));
        changes_say_lost(c, why);
        return false;
    }
    c->open = true;
    changes_show(n, db);
    c->upto = c->lines.last > c->upto ? c->lines.last : c->upto;
    return true;
}

/* ---- scheduling ---------------------------------------------------------- */

/* Returns a session that is asking for the outcome of an accepted transaction
 * whose events are not written yet, or NULL. The session blocks until it gets
 * the answer. */
static const struct session *resuming_session(const struct database *db)
{
    for (const struct list *l = db->sessions.next; l != &db->sessions;
         l = l->next) {
        const struct session *s = LIST_ENTRY(l, struct session, link);
        if (s->resume.wanted && s->resume.found_us != 0 &&
            s->resume.base.txid >= db->capture->upto) {
            return s;
        }
    }
    return NULL;
}

/* Writes a gap for transactions that the file has but that have no events,
 * because they arrived in a full copy. */
static void emit_gap(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    int rv = capture_gap(c, c->upto, NULL);

    if (rv != 0) {
        changes_say_lost(c, err_str(rv));
        db->env->wake_after(db->env->data, db, RETRY_FULL_US);
    } else {
        changes_show(n, db);
    }
}

static bool is_placed(const struct database *db)
{
    return db->copy.state == DB_READY && db->copy.located && !db->copy.stale;
}

static bool commit_waits(const struct database *db)
{
    return proposal_waits(db) || resuming_session(db) != NULL;
}

/* Returns true if a writer has waited `limit_us` for the same events. */
static bool has_waited(struct database *db, bool waits, uint64_t limit_us)
{
    struct capture *c = db->capture;
    uint64_t now = db->env->now_us(db->env->data);

    if (!waits || c->upto >= db->m->position.txid) {
        c->wait.since_us = 0;
        return false;
    }
    if (c->wait.since_us == 0 || c->wait.upto != c->upto) {
        c->wait.since_us = now;
        c->wait.upto = c->upto;
    }
    if (now - c->wait.since_us >= limit_us) {
        return true;
    }
    db->env->wake_after(db->env->data, db, RETRY_US);
    return false;
}

/* A job must not delay commits, or writers that wait for the lock, for long. */
static void step_during_job(struct node *n, struct database *db)
{
    struct capture *c = db->capture;

    if (c->job == NULL && copy_is_busy(db) &&
        !gate_is_exclusive(&db->copy.gate) && c->open && is_placed(db) &&
        db->copy.at.position.txid == c->upto && commit_waits(db)) {
        changes_tell_pending(n, db);
        if (has_waited(db, true, DETACH_US)) {
            changes_tell_beside(n, db, db->copy.at.position.txid);
        }
    }
    if (c->job != NULL) {
        bool waits = commit_waits(db) || !list_empty(&db->chain.proposals) ||
                     !list_empty(&db->waiters);
        changes_admit(db);
        if (has_waited(db, waits, DETACH_US)) {
            changes_detach_job(db);
        }
    }
}

static void step_ready(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    uint64_t applied = db->copy.at.position.txid;

    changes_show(n, db);
    if (applied > c->upto) {
        c->upto = applied;
    }
    if (applied == c->upto && commit_waits(db) &&
        (changes_pending(db, applied + 1) != NULL || proposal_waits(db))) {
        changes_tell_pending(n, db);
    } else if (c->lines.last < c->upto) {
        emit_gap(n, db);
    } else if (applied == c->upto && list_empty(&db->copy.pending)) {
        changes_read_ahead(n, db);
    }
}

/* A file can pass from a dropped database to its successor without a detach. */
static void forget_predecessor(struct database *db)
{
    if (changes_have_ended(db) && !copy_is_busy(db) && !changes_busy(db)) {
        changes_close(db);
    }
}

static bool begin(struct node *n, struct database *db)
{
    const struct uuid cluster = groups_cluster(n->groups);

    if (db->capture == NULL) {
        db->capture = capture_new(&n->options->changes_skip);
        if (db->capture == NULL) {
            node_fatal(n, "out of memory");
            return false;
        }
        db->capture->of = db->m->uuid;
        snprintf(db->capture->name, sizeof db->capture->name, "%s", db->name);
    }
    if (strcmp(db->capture->name, db->name) != 0) {
        follow_name(n, db);
    }
    if (uuid_is_none(&cluster)) { /* The cluster id will be known soon. */
        db->env->wake_after(db->env->data, db, RETRY_US);
        return false;
    }
    if (db->capture->open && event_log_is_damaged(&db->capture->lines)) {
        close_damaged_log(n, db->capture);
    }
    if (!open_lines(n, db)) {
        db->capture->upto = db->m->position.txid;
        db->capture->learnt = false;
        db->env->wake_after(db->env->data, db, RETRY_FULL_US);
        return false;
    }
    if (changes_skip_update(n, db->capture) != 0) {
        node_fatal(n, "out of memory");
        return false;
    }
    return true;
}

/* The first call may come while the log is read, before any changes_step. */
bool changes_may_show(void *data, struct database *db, uint64_t txid)
{
    struct node *n = data;

    if (n->changes == NULL) {
        return true;
    }
    forget_predecessor(db);
    if ((db->capture == NULL || !db->capture->open) && n->groups != NULL &&
        db->m != NULL && !copy_is_busy(db)) {
        (void)begin(n, db);
    }
    return db->capture != NULL && txid <= db->capture->upto;
}

static void step_without_job(struct node *n, struct database *db)
{
    const struct session *s = resuming_session(db);

    db->capture->detached = false;
    if (is_placed(db)) {
        step_ready(n, db);
    } else if (db->copy.state == DB_OPENING && s != NULL) {
        changes_tell_beside(n, db, s->resume.base.txid);
    }
}

void changes_step(struct node *n, struct database *db)
{
    if (n->changes == NULL || n->groups == NULL) {
        return;
    }
    forget_predecessor(db);
    if (db->m == NULL) {
        return;
    }
    if (!copy_is_busy(db) && !changes_busy(db) && begin(n, db)) {
        step_without_job(n, db);
    }
    if (db->capture == NULL) {
        return;
    }
    if (copy_is_busy(db) || changes_busy(db)) {
        step_during_job(n, db);
    } else if (has_waited(db, commit_waits(db), WAIT_MAX_US)) {
        /* No job can start: the commit is answered and its events are a gap. */
        db->capture->upto = db->m->position.txid;
    }
}

void changes_tell(struct node *n, struct database *db)
{
    const struct pending *p =
        LIST_ENTRY(db->copy.pending.next, struct pending, link);

    if (db->capture != NULL && db->capture->open && !changes_busy(db) &&
        !db->capture->detached && p->position.txid > db->capture->upto) {
        changes_tell_pending(n, db);
        node_wake(n, db); /* changes_step() watches a job on the pool. */
    }
}
