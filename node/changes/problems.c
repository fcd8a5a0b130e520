/* Reports tables that produce no events and -changes-skip patterns that match
 * nothing, in the log and among the node's warnings. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "node/changes/capture.h"
#include "node/changes/changes.h"
#include "node/changes/changes_internal.h"

static void report_unreadable(const struct database *db,
                              changes_warning_cb each, void *arg)
{
    const struct schema_report *r =
        db->capture == NULL ? NULL : db->capture->report;
    char text[1024];

    if (r == NULL || r->n_unreadable == 0) {
        return;
    }
    snprintf(text, sizeof text,
             "-changes emits no rows for %u table(s) of database %s, because "
             "this node's SQLite cannot parse the CREATE statement: %s. "
             "Upgrade SQLite on this host, or exclude the table with "
             "-changes-skip",
             r->n_unreadable, db->name, r->unreadable);
    each(arg, text);
}

static void report_unmatched(const struct node *n, changes_warning_cb each,
                             void *arg)
{
    const struct capture_skip *patterns = &n->options->changes_skip;
    char text[1024];

    for (unsigned i = 0; i < patterns->n; i++) {
        bool matched = false;
        for_each_database (db, n) {
            const struct schema_report *r =
                db->capture == NULL ? NULL : db->capture->report;
            matched = matched || (r != NULL && r->matched[i]);
        }
        if (!matched) {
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

void changes_log_assumed(const struct capture *c, const char *pattern)
{
    log_warn("changes_skip_assumed", "db=%s pattern=\"%s\" why=\"%s\"", c->name,
             pattern, ASSUMED_TEXT);
}

void changes_warnings(const struct node *n, changes_warning_cb each, void *arg)
{
    bool assumed = false;

    if (n->options->changes[0] == '\0') {
        return;
    }
    for_each_database (db, n) {
        report_unreadable(db, each, arg);
        assumed |= db->capture != NULL && db->capture->skip.assumed != NULL;
    }
    if (assumed) {
        each(arg, ASSUMED_TEXT);
    }
    report_unmatched(n, each, arg);
}

static void log_problem(void *arg, const char *text)
{
    log_warn(arg, "why=\"%s\"", text);
}

static bool all_have_reports(const struct node *n)
{
    for_each_database (db, n) {
        if (db->m != NULL &&
            (db->capture == NULL || db->capture->report == NULL)) {
            return false;
        }
    }
    return true;
}

void changes_take_report(const struct node *n, struct database *db)
{
    struct capture *c = db->capture;
    struct schema_report *old = c->report;
    bool news = old == NULL;

    if (c->new_report == NULL) {
        return;
    }
    c->report = c->new_report;
    c->new_report = NULL;
    if (old == NULL || old->n_unreadable != c->report->n_unreadable) {
        report_unreadable(db, log_problem, "changes_table_unreadable");
    }
    for (unsigned i = 0; !news && i < c->skip.patterns->n; i++) {
        news = old->matched[i] && !c->report->matched[i];
    }
    if (news && c->skip.patterns->n > 0 && all_have_reports(n)) {
        report_unmatched(n, log_problem, "changes_skip_unmatched");
    }
    free(old);
}
