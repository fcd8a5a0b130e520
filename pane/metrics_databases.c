/* The Prometheus metrics of databases and of the receivers of their change
 * events.
 *
 * The text format groups the samples by metric, while the node lists its state
 * by database. The databases are therefore copied first, and each metric then
 * makes one pass over the copies. Most metrics are entries of a table that
 * names a field of struct pane_database.
 *
 * At most `databases_max` databases get series of their own, but the totals
 * always cover all. If the node has more databases than that, the same limit
 * applies to the series of receivers, and those with a problem come first. */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/output.h"
#include "base/utf8.h"
#include "pane/health.h"
#include "pane/metrics_text.h"
#include "pane/summary.h"

#define DB(field) offsetof(struct pane_database, field)
static const struct column database_columns[] = {
    {"marmot_database_position", "gauge",
     "The txid of the newest committed transaction.", DB(txid), U64},
    {"marmot_database_applied_position", "gauge",
     "Transactions in this node's file.", DB(applied_txid), U64},
    {"marmot_database_pages", "gauge", "Pages of this node's file.", DB(pages),
     U32},
    {"marmot_database_page_size_bytes", "gauge", "Bytes of a page.",
     DB(page_size), U32},
    {"marmot_database_wal_frames", "gauge", "Frames in the WAL.",
     DB(wal_frames), U32},
    {"marmot_database_wal_written_back_frames", "gauge",
     "Frames of the WAL that are checkpointed.", DB(wal_written_back), U32},
    {"marmot_database_copies", "gauge",
     "Reachable nodes that have the database, including this one.", DB(whole),
     UNSIGNED},
    {"marmot_database_may_lose_nodes", "gauge",
     "How many more nodes can fail before the database cannot be written.",
     DB(may_lose), UNSIGNED},
    {"marmot_database_single_copy", "gauge",
     "1 if some commits are on one disk only.", DB(single_copy), BOOL},
    {"marmot_database_sessions", "gauge", "Connections of applications.",
     DB(sessions), UNSIGNED},
    {"marmot_database_waiting_sessions", "gauge",
     "Applications that wait for the write lock on this node.", DB(waiters),
     UNSIGNED},
    {"marmot_database_lease_held", "gauge",
     "1 if this node holds the write lease.", DB(lease_here), BOOL},
    {"marmot_database_commits_total", "counter",
     "Transactions that applications of this node committed.", DB(commits),
     U64},
    {"marmot_database_visibility_timeouts_total", "counter",
     "Commits of this node whose wait for the copies on other nodes ran out.",
     DB(visibility_timeouts), U64},
    {"marmot_database_conflicts_total", "counter",
     "Transactions of this node that conflicted with another one.",
     DB(conflicts), U64},
    {"marmot_database_images_sent_total", "counter",
     "Full copies sent to other nodes.", DB(images_sent), U64},
    {"marmot_database_images_received_total", "counter",
     "Full copies fetched from other nodes.", DB(images_received), U64},
    {"marmot_database_checkpoints_total", "counter", "Checkpoints of the WAL.",
     DB(checkpoints), U64},
    {"marmot_database_changes_txid", "gauge",
     "The last transaction whose change events are stored (-changes).",
     DB(changes_txid), U64},
    {"marmot_database_changes_lines_total", "counter",
     "Change events that were stored.", DB(changes_lines), U64},
    {"marmot_database_changes_lost_total", "counter",
     "Transactions whose change events could not be stored.", DB(changes_lost),
     U64},
};

struct database_row {
    struct pane_database d;
    char name[DB_NAME_MAX + 1]; /* A copy, because d.name is no longer valid. */
    char why[512];              /* A copy of d.health_why, likewise. */
};

struct rows {
    struct database_row *databases;
    unsigned n_databases, cap_databases;
    struct summary summary;
    bool is_public; /* The labels are for -bind-monitor. */
};

static void keep_database(void *arg, const struct pane_database *d)
{
    struct rows *r = arg;
    struct database_row *row;

    if (r->n_databases == r->cap_databases) {
        unsigned cap = r->cap_databases == 0 ? 16 : 2 * r->cap_databases;
        row = realloc(r->databases, cap * sizeof *row);
        if (row == NULL) {
            return;
        }
        r->databases = row;
        r->cap_databases = cap;
    }
    row = &r->databases[r->n_databases++];
    row->d = *d;
    snprintf(row->name, sizeof row->name, "%s", d->name);
    snprintf(row->why, sizeof row->why, "%s",
             r->is_public ? health_word(d->health) : d->health_why);
}

/* Each frame has a header of 24 bytes, the WAL one of 32. */
static uint64_t wal_bytes(const struct pane_database *d)
{
    return d->wal_frames == 0
               ? 0
               : 32 + (uint64_t)d->wal_frames * (d->page_size + 24);
}

static void put_of_each(const struct rows *r, const char *name,
                        uint64_t (*of)(const struct pane_database *d),
                        struct buf *out)
{
    for (unsigned i = 0; i < r->n_databases; i++) {
        put(out, "%s{db=\"%s\"} %" PRIu64 "\n", name, r->databases[i].name,
            of(&r->databases[i].d));
    }
}

/* Prometheus writes an unknown lag as NaN. */
static void put_lag(const struct rows *r, bool seconds, struct buf *out)
{
    for (unsigned i = 0; i < r->n_databases; i++) {
        const struct pane_database *d = &r->databases[i].d;
        char text[32];
        snprintf(text, sizeof text, "%.*f", seconds ? 3 : 0,
                 seconds ? (double)d->lag_ms / 1000 : (double)d->lag);
        put(out, "marmot_database_lag_%s{db=\"%s\"} %s\n",
            seconds ? "seconds" : "transactions", r->databases[i].name,
            d->freshness_unknown || (seconds && d->lag_ms == PANE_LAG_UNKNOWN)
                ? "NaN"
                : text);
    }
}

static uint64_t is_healthy(const struct pane_database *d)
{
    return d->health == PANE_OK;
}

/* Escapes text for use as a label value. Prometheus drops a whole scrape for
 * one label that is not UTF-8. */
static void escape(const char *text, char *out, size_t size)
{
    char *line = output_line(text);
    size_t n = 0;

    for (const char *at = line; *at != '\0'; at++) {
        if (n + 1 + UTF8_BYTES_MAX >= size && utf8_length((uint8_t)*at) > 0) {
            break;
        }
        if (*at == '"' || *at == '\\') {
            out[n++] = '\\';
        }
        out[n++] = *at;
    }
    out[n] = '\0';
    free(line);
}

static void put_health_of_databases(const struct rows *r, struct buf *out)
{
    char why[2 * sizeof r->databases->why];

    head(out, "marmot_database_healthy", "gauge",
         "1 if the database can be written through this node and its file is "
         "current.");
    put_of_each(r, "marmot_database_healthy", is_healthy, out);
    head(out, "marmot_database_unhealthy", "gauge",
         "1 for each unhealthy database, with the reason.");
    for (unsigned i = 0; i < r->n_databases; i++) {
        if (is_healthy(&r->databases[i].d)) {
            continue;
        }
        escape(r->databases[i].why, why, sizeof why);
        put(out, "marmot_database_unhealthy{db=\"%s\",why=\"%s\"} 1\n",
            r->databases[i].name, why);
    }
    head(out, "marmot_database_lag_seconds", "gauge",
         "This node's file has every commit that is older than this. NaN if "
         "that is unknown.");
    put_lag(r, true, out);
}

/* These series exist even if no database has series of its own. */
static void put_totals(const struct summary *s, unsigned single_copies,
                       struct buf *out)
{
    char lag[32];

    head(out, "marmot_databases", "gauge",
         "Databases on this node, by their condition.");
    for (enum grade c = 0; c < GRADES; c++) {
        put(out, "marmot_databases{state=\"%s\"} %u\n", grade_name(c),
            s->by_grade[c]);
    }
    head(out, "marmot_databases_single_copy", "gauge",
         "Databases with commits that are on one disk only.");
    put(out, "marmot_databases_single_copy %u\n", single_copies);
    head(out, "marmot_databases_max_lag_seconds", "gauge",
         "The longest lag of any database on this node.");
    snprintf(lag, sizeof lag, "%.3f", (double)s->lag_ms / 1000);
    put(out, "marmot_databases_max_lag_seconds %s\n",
        s->lag_unknown || s->lag_ms == PANE_LAG_UNKNOWN ? "NaN" : lag);
}

static void put_databases(const struct rows *r, struct buf *out)
{
    for (size_t i = 0; i < sizeof database_columns / sizeof *database_columns;
         i++) {
        const struct column *c = &database_columns[i];
        head(out, c->name, c->type, c->help);
        for (unsigned k = 0; k < r->n_databases; k++) {
            put(out, "%s{db=\"%s\"} %" PRIu64 "\n", c->name,
                r->databases[k].name, value(&r->databases[k].d, c));
        }
    }
    head(out, "marmot_database_lag_transactions", "gauge",
         "Accepted transactions that are not in this node's file yet.");
    put_lag(r, false, out);
    head(out, "marmot_database_wal_bytes", "gauge",
         "Bytes of the WAL that are in use.");
    put_of_each(r, "marmot_database_wal_bytes", wal_bytes, out);
    put_health_of_databases(r, out);
}

/* ---- receivers of change events ------------------------------------------ */

struct sink_column {
    const char *name, *type, *help;
    double (*of)(const struct pane_sink *sink);
};

static double sink_txid(const struct pane_sink *k)
{
    return (double)k->txid;
}

static double sink_behind(const struct pane_sink *k)
{
    return (double)k->behind;
}

static double sink_seconds(const struct pane_sink *k)
{
    return (double)k->behind_ms / 1000;
}

static double sink_lost(const struct pane_sink *k)
{
    return (double)k->lost;
}

static const struct sink_column sink_columns[] = {
    {"marmot_sink_txid", "gauge",
     "The last transaction that a receiver of -publish has acknowledged.",
     sink_txid},
    {"marmot_sink_behind_transactions", "gauge",
     "Transactions that the receiver has not acknowledged.", sink_behind},
    {"marmot_sink_behind_seconds", "gauge",
     "The age of the oldest transaction that the receiver has not "
     "acknowledged.",
     sink_seconds},
    {"marmot_sink_lost_total", "counter",
     "Transactions whose events were deleted before the receiver got them.",
     sink_lost},
};

struct sink_line {
    const struct sink_column *column;
    struct buf *out;
    bool problems; /* This pass lists receivers with a problem, or the rest. */
    uint64_t room;
    bool is_public; /* The command of an exec: receiver is omitted. */
};

static void put_sink(void *arg, const struct pane_sink *k)
{
    struct sink_line *l = arg;
    char url[2 * PANE_SINK_TEXT], *command;

    if (l->room == 0 || sink_has_problem(k) != l->problems) {
        return;
    }
    l->room--;
    escape(k->url, url, sizeof url);
    command = strstr(url, "exec:");
    if (l->is_public && command != NULL) {
        command[strlen("exec:")] = '\0';
    }
    put(l->out, "%s{db=\"%s\",id=\"%016" PRIx64 "\",url=\"%s\"} %.15g\n",
        l->column->name, k->db, k->id, url, l->column->of(k));
}

static void put_sinks(const struct pane_options *o, uint32_t room,
                      struct buf *out)
{
    const struct pane_source *s = o->source;

    for (size_t i = 0; i < sizeof sink_columns / sizeof *sink_columns; i++) {
        const struct sink_column *c = &sink_columns[i];
        struct sink_line line = {c, out, true, room, o->monitor};
        head(out, c->name, c->type, c->help);
        s->sinks(s->of, "", room, put_sink, &line);
        line.problems = false;
        s->sinks(s->of, "", room, put_sink, &line);
    }
}

void metrics_put_databases(const struct pane_options *o, unsigned single_copies,
                           struct buf *out)
{
    const struct pane_source *s = o->source;
    uint32_t databases_max = o->database_metrics;
    struct rows rows = {.is_public = o->monitor};

    (void)s->overview(s->of, &(struct pane_page){"", 0, databases_max},
                      &rows.summary, keep_database, &rows);
    put_totals(&rows.summary, single_copies, out);
    put_databases(&rows, out);
    put_sinks(o,
              rows.summary.total <= databases_max ? UINT32_MAX : databases_max,
              out);
    free(rows.databases);
}
