/* Reports tables that produce no events and -changes-skip patterns that match
 * nothing, in the log and among the node's conditions. */
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/log.h"
#include "node/changes/capture.h"
#include "node/changes/changes_internal.h"
#include "node/core/catalog.h"
#include "pane/conditions.h"

typedef void (*problem_cb)(void *arg, const char *text);

static void report_unreadable(const struct capture *c, problem_cb each,
                              void *arg)
{
    const struct schema_report *r = c->report;
    char text[1024];

    if (r->n_unreadable == 0) {
        return;
    }
    snprintf(text, sizeof text,
             "-changes emits no rows for %u table(s) of database %s, because "
             "this node's SQLite cannot parse the CREATE statement: %s. "
             "Upgrade SQLite on this host, or exclude the table with "
             "-changes-skip",
             r->n_unreadable, c->name, r->unreadable);
    each(arg, text);
}

static void report_unmatched(const struct node *n, problem_cb each, void *arg)
{
    const struct capture_skip *patterns = &n->options->changes_skip;
    char text[1024];

    for (unsigned i = 0; i < patterns->n; i++) {
        if (n->changes->matches[i] == 0) {
            snprintf(text, sizeof text,
                     "-changes-skip %s matches no table or column on this "
                     "node, so it excludes nothing. Use DB.TABLE or "
                     "DB.TABLE.COLUMN, with DB as marmot status shows it",
                     patterns->list[i]);
            each(arg, text);
        }
    }
}

#define ASSUMED_TEXT                                                          \
    "-changes-skip names a database that was renamed or dropped before this " \
    "node hosted it, so the pattern applies to all databases. Use the name "  \
    "that marmot status shows"

void changes_note_assumed(struct node *n, struct capture *c,
                          const char *pattern)
{
    n->changes->assumed += !c->assumed_counted;
    c->assumed_counted = true;
    log_warn("changes_skip_assumed", "db=%s pattern=\"%s\" why=\"%s\"", c->name,
             pattern, ASSUMED_TEXT);
}

static void add_unreadable(void *found, const char *text)
{
    conditions_add(found, CONDITION_TABLE_UNREADABLE, "%s", text);
}

static void add_pattern(void *found, const char *text)
{
    conditions_add(found, CONDITION_SKIP_PATTERN, "%s", text);
}

void changes_conditions(const struct node *n, struct conditions *found)
{
    const struct list *unreadable;

    if (n->changes == NULL) {
        return;
    }
    if (n->changes->error != 0) {
        conditions_add(found, CONDITION_CHANGES_FAILING,
                       "change events are lost, because the node cannot use "
                       "%s: %s",
                       n->options->changes, err_str(n->changes->error));
    }
    unreadable = &n->changes->unreadable;
    for (struct list *l = unreadable->next; l != unreadable; l = l->next) {
        report_unreadable(LIST_ENTRY(l, struct capture, unreadable),
                          add_unreadable, found);
    }
    if (n->changes->assumed > 0) {
        add_pattern(found, ASSUMED_TEXT);
    }
    report_unmatched(n, add_pattern, found);
}

static void log_problem(void *arg, const char *text)
{
    log_warn(arg, "why=\"%s\"", text);
}

static bool any_unmatched(const struct node *n)
{
    for (unsigned i = 0; i < n->options->changes_skip.n; i++) {
        if (n->changes->matches[i] == 0) {
            return true;
        }
    }
    return false;
}

/* A database is active until it has been read. */
static bool all_have_reports(const struct node *n)
{
    for_each_active (db, n) {
        if (db->m != NULL &&
            (db->capture == NULL || db->capture->report == NULL)) {
            return false;
        }
    }
    return true;
}

static void count_report(struct changes *p, struct capture *c)
{
    for (unsigned i = 0; i < c->skip.patterns->n; i++) {
        p->matches[i] += c->report->matched[i];
    }
    list_init(&c->unreadable);
    if (c->report->n_unreadable > 0) {
        list_push(&p->unreadable, &c->unreadable);
    }
}

static void uncount_report(struct changes *p, struct capture *c)
{
    if (c->report == NULL) {
        return;
    }
    for (unsigned i = 0; i < c->skip.patterns->n; i++) {
        p->matches[i] -= c->report->matched[i];
    }
    list_remove(&c->unreadable);
}

void changes_problems_forget(struct node *n, struct capture *c)
{
    uncount_report(n->changes, c);
    n->changes->assumed -= c->assumed_counted;
}

void changes_take_report(struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    struct schema_report *old = c->report;
    bool news = old == NULL;

    if (c->new_report == NULL) {
        return;
    }
    uncount_report(n->changes, c);
    c->report = c->new_report;
    c->new_report = NULL;
    count_report(n->changes, c);
    if (old == NULL || old->n_unreadable != c->report->n_unreadable) {
        report_unreadable(c, log_problem, "changes_table_unreadable");
    }
    for (unsigned i = 0; !news && i < c->skip.patterns->n; i++) {
        news = old->matched[i] && !c->report->matched[i];
    }
    if (news && any_unmatched(n) && all_have_reports(n)) {
        report_unmatched(n, log_problem, "changes_skip_unmatched");
    }
    free(old);
}
