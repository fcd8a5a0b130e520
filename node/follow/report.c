/* What a follower tells its monitor, its log and systemd.
 *
 * Only a mistake that is found at the start ends the process. Any later failure
 * is a *problem*: it is logged once and shown in /health, the files stay
 * readable, and the follower tries again. /health needs no key, so a problem
 * names no path. The node's own events in the log have the details. */
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/core/catalog.h"
#include "node/core/notify.h"
#include "node/follow/client.h"
#include "node/follow/followers.h"
#include "node/transfer/transfers.h"
#include "vfs/file/folder_names.h"

#define OF_FILES FOLLOWER_SOURCES_MAX
#define COPYING_LOG_TICKS 10u
#define REFUSED_US 5000000u
/* Complete copies count as ready if no source has confirmed them by then. */
#define READY_ALONE_US 5000000u
/* A report visits the databases that are behind. It then waits this long for
 * each of them, so that it takes little of the loop's time. */
#define PAUSE_US_EACH 32u

static struct database *only_database(const struct node *n)
{
    return n->folder == NULL ? database_after(n, &n->databases) : NULL;
}

static bool has_copies(const struct follower_client *c)
{
    const struct database *db = only_database(c->feed.node);

    return db != NULL ? copy_has_content(&db->copy) : c->feed.saved.is_complete;
}

bool follower_is_refused_pages(const struct follower_client *c)
{
    return c->feed.last_refused_us >= c->feed.refused_us + REFUSED_US &&
           c->feed.node->transfers->n_fetches > 0;
}

/* ---- problems ------------------------------------------------------------ */

static const char *problem_of_token(const struct follower_client *c)
{
    const struct node *n = c->feed.node;
    const struct database *db = only_database(n);

    if (c->feed.state != FEED_LISTED || n->group[0].machine.n_dbs > 0) {
        return NULL;
    }
    if (c->feed.has_ended) {
        return "the token has ended, because its database was deleted or "
               "renamed. To follow another database, create a token for it "
               "with marmot follow-token, and save it in the follower's token "
               "file";
    }
    return db == NULL || db_now(db) < db->following.kept_us
               ? NULL
               : "the source has no database of that name, or it is still "
                 "empty. Check marmot list there. After a rename, create a "
                 "token for the new name";
}

/* A source that cannot send the path sends the hashed name in its place. */
static bool lacks_path(const struct follower_client *c, const char *name)
{
    const struct machine_db *m = catalog_lookup(c->feed.node, name);

    return m != NULL && folder_names_is_hashed(name) &&
           strcmp(m->path, name) == 0;
}

static const char *problem_of_copy(const struct follower_client *c,
                                   const struct follower_age *age)
{
    if (age->db != NULL && age->db->copy.blocked == BLOCKED_DISK_FULL) {
        return "the disk is full. Free some space; the follower then continues";
    }
    if (age->db != NULL && age->db->copy.state == DB_RESTORING) {
        return "a program has deleted or changed the file, so the follower "
               "restores it. Programs must only read it";
    }
    if (age->name != NULL && age->db == NULL && lacks_path(c, age->name)) {
        return "its path is longer than 255 bytes, or the source has no file "
               "for it. Check marmot list there, and rename the file";
    }
    if (age->name != NULL && follower_has_failed(age->db)) {
        return "the follower cannot use its file. The log has the reason";
    }
    return follower_is_refused_pages(c) ? "the source cannot read its copy "
                                          "now. Check marmot status there"
                                        : NULL;
}

static void find_problem(const struct follower_client *c,
                         const struct follower_age *age,
                         struct follower_report *r)
{
    const char *of_token = problem_of_token(c),
               *of_copy = problem_of_copy(c, age);

    if (of_token != NULL) {
        snprintf(r->problem, sizeof r->problem, "cannot follow %s: %s",
                 r->title, of_token);
    } else if (of_copy != NULL && c->link_problem[0] == '\0') {
        snprintf(r->problem, sizeof r->problem,
                 "cannot update the copy of %s: %s",
                 age->name != NULL ? age->name : r->title, of_copy);
    } else {
        strcpy(r->problem, c->link_problem);
    }
}

static void log_problem(struct follower_client *c, unsigned part,
                        const char *why)
{
    notify_status(why);
    c->is_announced = false;
    if (c->logged[part] != hash_text(why)) {
        c->logged[part] = hash_text(why);
        log_warn("follower_failed", "why=\"%s\"", why);
    }
}

void follower_report_failure(struct follower_client *c, const char *why)
{
    snprintf(c->link_problem, sizeof c->link_problem, "%s", why);
    log_problem(c, follower_upstream_index(&c->upstream), why);
}

/* ---- success ------------------------------------------------------------- */

static void become_ready(struct follower_client *c)
{
    if (!c->feed.node->ready_said) {
        c->feed.node->ready_said = true;
        notify_ready();
    }
}

static void announce(struct follower_client *c)
{
    const struct options *o = c->feed.node->options;
    const struct follower_report *r = &c->report;
    char status[DB_NAME_MAX + ADDRESS_MAX + 32];

    c->is_announced = true;
    memset(c->logged, 0, sizeof c->logged);
    if (o->n_dbs > 0) {
        log_info("following", "db=%s path=%s source=%s txid=%" PRIu64, r->title,
                 o->dbs->path, r->source, r->txid);
    } else {
        log_info("following", "databases=%u path=%s source=%s", r->databases,
                 o->db_dir, r->source);
    }
    snprintf(status, sizeof status, "following %s from %s", r->title,
             r->source);
    notify_status(status);
}

/* A copy that has failed must not keep a directory's services from starting. */
static void note_success(struct follower_client *c,
                         const struct follower_age *age)
{
    struct follower_feed *f = &c->feed;
    bool is_current = c->report.confirmed_us >= f->connected_us;

    if (f->state != FEED_LISTED ||
        !(is_current || (f->node->folder != NULL && age->behind > 0 &&
                         age->behind == age->failed))) {
        return;
    }
    if (!f->saved.is_complete) {
        f->saved.is_complete = true;
        follower_state_write(&f->saved, f->node, false);
    }
    if (is_current && !c->is_announced && c->report.problem[0] == '\0' &&
        f->node->transfers->n_fetches == 0) {
        follower_marker_upgrade(&c->marker);
        announce(c);
    }
    become_ready(c);
}

/* ---- reports ------------------------------------------------------------- */

static void on_report_due(uv_timer_t *timer)
{
    node_wake(timer->data, NULL);
}

static void fill_report(struct follower_client *c,
                        const struct follower_age *age)
{
    const struct node *n = c->feed.node;
    const struct follower_upstream *u = &c->upstream;
    const struct database *db = only_database(n);
    struct follower_report *r = &c->report;

    strcpy(r->title, follower_upstream_title(u));
    strcpy(r->database, db != NULL          ? r->title
                        : age->name != NULL ? age->name
                                            : "");
    strcpy(r->source, c->feed.state == FEED_OFFLINE
                          ? ""
                          : u->sources.address[follower_upstream_index(u)]);
    db = db != NULL ? db : age->db;
    r->txid = db != NULL && db->copy.located ? db->copy.at.position.txid : 0;
    r->has_file = has_copies(c);
    r->confirmed_us =
        n->folder != NULL && problem_of_token(c) != NULL ? 0 : age->fresh_us;
    r->databases = n->group[0].machine.n_dbs;
    r->sweeps = n->transfers->n_installed;
    r->followers = followers_count(n);
    find_problem(c, age, r);
}

void follower_report_step(struct follower_client *c)
{
    struct node *n = c->feed.node;
    uint64_t now = clock_us();
    struct follower_age age;

    if (now < c->next_report_us) {
        c->report_timer.data = n;
        uv_timer_start(&c->report_timer, on_report_due,
                       (c->next_report_us - now) / 1000 + 1, 0);
        return;
    }
    if (c->feed.state == FEED_LISTED) {
        c->link_problem[0] = '\0';
    }
    age = follower_age_find(n);
    c->next_report_us = now + (uint64_t)age.behind * PAUSE_US_EACH;
    fill_report(c, &age);
    if (c->monitor != NULL) {
        follower_monitor_report(c->monitor, &c->report);
    }
    note_success(c, &age);
}

static void show_progress(struct follower_client *c)
{
    struct node *n = c->feed.node;
    const struct database *longest = NULL;
    char line[DB_NAME_MAX + 96];

    c->report.unchecked_pages = 0;
    for_each_active (db, n) {
        c->report.unchecked_pages += db->image.pages - db->image.done;
        if (db->image.pages > (longest == NULL ? 0 : longest->image.pages)) {
            longest = db;
        }
    }
    if (longest == NULL || c->feed.state != FEED_LISTED) {
        c->copying_ticks = 0;
    } else if (c->copying_ticks++ % COPYING_LOG_TICKS == 2) {
        unsigned behind = follower_age_find(n).behind;

        snprintf(line, sizeof line, "copying %s: %u %%; databases left: %u",
                 longest->name, longest->image.percent, behind);
        notify_status(line);
        c->is_announced = false;
        log_info("copying", "db=%s percent=%u bytes=%" PRIu64 " databases=%u",
                 longest->name, longest->image.percent,
                 (uint64_t)longest->image.pages *
                     (longest->m != NULL ? longest->m->page_size : 0),
                 behind);
    }
}

void follower_report_tick(struct follower_client *c)
{
    struct node *n = c->feed.node;
    bool has_problem = c->report.problem[0] != '\0';

    for_each_active (db, n) {
        health_look(db, &(struct diagnosis){}); /* A healthy one then rests. */
    }
    if (has_problem && c->link_problem[0] == '\0') {
        log_problem(c, OF_FILES, c->report.problem);
    } else {
        show_progress(c);
    }
    if (has_problem && has_copies(c) &&
        clock_us() >= n->started_us + READY_ALONE_US) {
        become_ready(c);
    }
}
