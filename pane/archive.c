#include "pane/archive.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/flags.h"
#include "pane/answer.h"
#include "pane/metrics_text.h"
#include "pane/server_internal.h"

static json_t *seconds(uint64_t ms)
{
    return json_real((double)ms / 1000);
}

static json_t *hex(uint64_t value)
{
    return json_sprintf("%016" PRIx64, value);
}

static json_t *text_or_null(const char *text)
{
    return text[0] != '\0' ? answer_string(text) : json_null();
}

static bool see(const struct pane_source *s, struct pane_archive *out)
{
    return s->archive != NULL && s->archive(s->of, out);
}

static unsigned count_waiting(const struct pane_archive *a)
{
    return a->waiting != ARCHIVE_WAITING_UNKNOWN ? a->waiting : 0;
}

json_t *archive_document(const struct pane_source *s)
{
    struct pane_archive a;

    if (!see(s, &a)) {
        return json_null();
    }
    return json_pack("{s:o, s:o, s:o, s:I, s:b, s:I, s:I, s:I, s:I, s:o}",
                     "url", answer_string(a.url), "every_seconds",
                     seconds(a.every_ms), "behind_seconds",
                     seconds(a.behind_ms), "waiting",
                     (json_int_t)count_waiting(&a), "backlog_unknown",
                     a.waiting == ARCHIVE_WAITING_UNKNOWN, "restoring",
                     (json_int_t)a.restoring, "files", (json_int_t)a.files,
                     "bytes", (json_int_t)a.bytes, "failures",
                     (json_int_t)a.failures, "why", text_or_null(a.why));
}

json_t *archive_database_document(const struct pane_archived *d)
{
    if (!d->tracked) {
        return json_null();
    }
    return json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o}", "history",
        d->history != 0 ? hex(d->history) : json_null(), "node",
        d->node != 0 ? json_integer((json_int_t)d->node) : json_null(), "txid",
        d->stored ? json_integer((json_int_t)d->txid) : json_null(), "checksum",
        d->stored ? hex(d->checksum) : json_null(), "time",
        d->stored ? json_integer(d->time_ms / 1000) : json_null(),
        "behind_seconds", seconds(d->behind_ms));
}

static void put_one(struct buf *out, const char *name, const char *type,
                    const char *help, double number)
{
    head(out, name, type, help);
    if (isnan(number)) {
        put(out, "%s NaN\n", name);
    } else {
        put(out, "%s %.15g\n", name, number);
    }
}

void archive_metrics(const struct pane_source *s, struct buf *out)
{
    struct pane_archive a;
    bool is_known;

    if (!see(s, &a)) {
        return;
    }
    is_known = a.waiting != ARCHIVE_WAITING_UNKNOWN;
    put_one(out, "marmot_archive_behind_seconds", "gauge",
            "Age of the oldest commit that the archive lacks.",
            is_known ? (double)a.behind_ms / 1000 : NAN);
    put_one(out, "marmot_archive_waiting_databases", "gauge",
            "Databases with commits that the archive lacks.",
            is_known ? (double)a.waiting : NAN);
    put_one(out, "marmot_archive_restoring_databases", "gauge",
            "Databases that wait for -archive-restore.", a.restoring);
    put_one(out, "marmot_archive_files_total", "counter",
            "Files that this node has stored in the archive.", (double)a.files);
    put_one(out, "marmot_archive_bytes_total", "counter",
            "Size of those files.", (double)a.bytes);
    put_one(out, "marmot_archive_failures_total", "counter",
            "Failed attempts of this node to archive a database.",
            (double)a.failures);
}

enum MHD_Result archive_request(const struct pane_source *s,
                                struct MHD_Connection *c, const char *name)
{
    const char *txid =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "txid");
    const char *full =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "full");
    struct pane_archive_now now = {.txid = UINT64_MAX, .full = full != NULL};
    char why[TEXT_MAX];
    int rv;

    if ((txid != NULL && !flags_number(txid, 0, INT64_MAX, &now.txid)) ||
        (full != NULL && strcmp(full, "1") != 0)) {
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "/archive/NAME takes ?txid=NUMBER and ?full=1");
    }
    rv = s->archive_now(s->of, name, &now, why, sizeof why);
    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(
        c, MHD_HTTP_ACCEPTED,
        json_pack(
            "{s:s, s:o, s:I, s:b, s:o, s:o}", "database", name, "url",
            answer_string(now.url), "txid", (json_int_t)now.txid, "done",
            !now.full && now.archived.stored && now.archived.txid >= now.txid,
            "why", text_or_null(now.why), "archive",
            archive_database_document(&now.archived)));
}
