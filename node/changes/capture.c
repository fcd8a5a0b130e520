/* Connects the row decoder (changes/rows/diff.h) to the event log
 * (event_log.h). A call handles a batch of transactions in these steps:
 *
 * 1. Scan the database, unless the decoder already knows the state before the
 *    batch.
 * 2. Make the log end at that state. Remove any later events, and write a gap
 *    event for any transactions that are missing.
 * 3. Decode each transaction and append its events, or one "none" event if it
 *    changed no row. Every event has the transaction's number of events, so
 *    they are held in memory until the last is known. If they exceed
 *    HELD_BYTES_MAX, the transaction is decoded a second time instead.
 * 4. Sync the log once for the whole batch.
 *
 * After an error, all events of the batch are discarded. If the rows could not
 * be decoded, a gap takes their place at once. After a write error, the gap
 * follows when the log can be written again. */
#include "node/changes/capture.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/err.h"
#include "changes/rows/columns.h"
#include "hosting/contract/mirror_control.h"

#define HELD_BYTES_MAX (256u << 10)

/* The rows of a files database are the application's files, including its keys.
 * The mirror sets the id in the transaction that creates the tables. */
static void skip_mirrored_files(struct rows_schema *schema)
{
    if (schema->application_id != MIRROR_APPLICATION_ID) {
        return;
    }
    for (unsigned i = 0; i < schema->n; i++) {
        schema->tables[i].skipped = true;
    }
}

/* Marks what has no events in a schema, and prepares the report about it. */
static int filter_schema(void *data, struct rows_schema *schema)
{
    struct capture *c = data;
    struct schema_report *r =
        calloc(1, sizeof *r + c->skip.patterns->n * sizeof(bool));
    int rv = r == NULL ? -ENOMEM : skip_apply(&c->skip, schema, r->matched);

    if (rv != 0) {
        free(r);
        return rv;
    }
    skip_mirrored_files(schema);
    for (unsigned i = 0; i < schema->n; i++) {
        const struct rows_table *t = &schema->tables[i];
        size_t used = strlen(r->unreadable);
        if (!t->unreadable || t->skipped) {
            continue;
        }
        r->n_unreadable++;
        if (used + strlen(t->name) + 3 <= sizeof r->unreadable) {
            snprintf(r->unreadable + used, sizeof r->unreadable - used, "%s%s",
                     used > 0 ? ", " : "", t->name);
        }
    }
    free(c->new_report);
    c->new_report = r;
    return 0;
}

struct capture *capture_new(const struct capture_skip *skip)
{
    struct capture *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return NULL;
    }
    c->skip.patterns = skip;
    c->skip.db = c->name;
    buf_init(&c->held, HELD_BYTES_MAX);
    c->reader = (struct rows_reader){
        .columns = rows_columns, .filter = filter_schema, .data = c};
    c->rows = rows_diff_new(&c->reader);
    if (c->rows == NULL) {
        free(c);
        return NULL;
    }
    return c;
}

void capture_free(struct capture *c)
{
    if (c == NULL) {
        return;
    }
    if (c->open) {
        event_log_close(&c->lines);
    }
    rows_diff_free(c->rows);
    buf_close(&c->held);
    skip_close(&c->skip);
    free(c->new_report);
    free(c->report);
    free(c);
}

/* ---- one transaction ----------------------------------------------------- */

struct telling {
    struct capture *c;
    struct rows_source source;
    int io; /* This error has stopped the writing; or 0. */
};

static struct rows_source source_of(const struct capture *c, uint64_t txid)
{
    struct timespec t;

    clock_gettime(CLOCK_REALTIME, &t);
    return (struct rows_source){
        .db = c->name,
        .history = c->lines.history,
        .txid = txid,
        .rows = 1,
        .time_ms = (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000};
}

/* Each event ends with the number of events, which is known only after the
 * walk. The events are held until then; if they do not fit, the rows are walked
 * a second time. */
static int on_count(void *arg, const struct rows_change *change)
{
    struct telling *t = arg;
    struct buf *held = &t->c->held;
    int rv = held->err != 0 ? 0 : rows_json_begin(change, &t->source, held);

    if (rv == ERR_TOO_BIG) {
        held->err = rv;
    }
    buf_append(held, "\n", 1);
    t->source.rows++;
    return held->err != 0 ? 0 : rv;
}

static int emit_held(struct telling *t)
{
    const struct buf *held = &t->c->held;
    struct buf *out = &t->c->lines.out;

    for (size_t at = 0; at < held->len; t->source.row++) {
        const uint8_t *end = memchr(held->data + at, '\n', held->len - at);
        size_t len = (size_t)(end - held->data) - at;
        buf_append(out, held->data + at, len);
        (void)rows_json_end(&t->source,
                            out); /* event_log_flush() checks `out`. */
        at += len + 1;
    }
    return event_log_flush(&t->c->lines);
}

static int on_change(void *arg, const struct rows_change *change)
{
    struct telling *t = arg;
    int rv = rows_json(change, &t->source, &t->c->lines.out);

    t->source.row++;
    if (rv == 0) {
        t->io = event_log_flush(&t->c->lines);
    }
    return rv != 0 ? rv : t->io;
}

/* Emits a gap for the rows that existed at the import, which have no events. */
static int emit_initial_gap(struct capture *c, struct telling *t)
{
    struct rows_source source = t->source;

    source.several = true;
    t->source.row++;
    return rows_json_gap(&source, "the database was imported or restored",
                         &c->lines.out);
}

/* The decoder must process the transaction even after a write error (*io). */
static int emit_rows(struct capture *c, const struct rows_pages *pages,
                     const uint32_t *numbers, uint32_t n,
                     const struct rows_source *source, int *io)
{
    struct telling t = {.c = c, .source = *source};
    bool older = source->txid == 1 && pages->count[ROWS_BEFORE] > 1;
    int rv;

    c->skip.jumped = source->several;
    rv = rows_begin(c->rows, pages, numbers, n);
    t.source.rows = older;
    buf_reset(&c->held);
    if (rv == 0) {
        rv = rows_each(c->rows, on_count, &t);
    }
    if (rv == 0 && *io == 0) {
        *io = skip_save(&c->skip);
    }
    if (rv == 0 && *io == 0) {
        *io = event_log_begin(&c->lines, source->txid);
    }
    if (rv == 0 && *io == 0 && older) {
        *io = emit_initial_gap(c, &t);
    }
    if (rv == 0 && *io == 0 && t.source.rows == 0) {
        *io = rows_json_none(source, &c->lines.out);
    } else if (rv == 0 && *io == 0 && c->held.err == 0) {
        *io = emit_held(&t);
    } else if (rv == 0 && *io == 0) {
        rv = rows_each(c->rows, on_change, &t);
        *io = t.io;
        rv = t.io != 0 ? 0 : rv;
    }
    rows_end(c->rows);
    c->events += rv == 0 && *io == 0 ? t.source.row : 0;
    return rv;
}

/* ---- several transactions ------------------------------------------------ */

int capture_gap(struct capture *c, uint64_t upto, const char *why)
{
    uint64_t since = c->lines.last;
    int rv = event_log_gap(&c->lines, c->name, upto, why);

    c->lost += rv == 0 && since > 0 ? upto - since : 0;
    return rv;
}

int capture_learn(struct capture *c, const struct rows_pages *pages,
                  uint64_t from)
{
    int rv = 0;

    if (!c->learnt || c->learnt_at != from) {
        c->skip.jumped = true;
        rv = rows_learn(c->rows, pages);
        (void)skip_save(&c->skip); /* emit_rows() retries before any event. */
    }
    c->learnt = rv == 0;
    c->learnt_at = from;
    return rv;
}

/* A node that was killed may have written events for transactions that never
 * reached its file, and then fetched a newer state. That state is emitted as
 * one step from the file's position, so those events are removed. No reader has
 * seen them. */
static int begin_at(struct capture *c, const struct rows_pages *pages,
                    uint64_t from, int *io)
{
    int rv = capture_learn(c, pages, from);

    *io = 0;
    if (rv == 0 && c->lines.last > from) {
        c->next = (struct lines_shown){0};
        *io = event_log_cut(&c->lines, from);
    }
    if (rv == 0 && *io == 0 && c->lines.last < from) {
        *io = capture_gap(c, from, NULL);
    }
    return rv;
}

/* Syncs the events up to `last`. After a decoding error (`rv`) or a write error
 * (`io`), discards them instead. */
static int finish(struct capture *c, uint64_t last, int rv, int io, char *why,
                  size_t size)
{
    c->learnt = rv == 0;
    c->learnt_at = last;
    if (rv == 0 && io == 0) {
        io = event_log_sync(&c->lines, last);
    } else {
        event_log_abort(&c->lines);
    }
    if (rv != 0 && rv != ERR_BUSY) {
        snprintf(why, size, "rows cannot be read: %s", err_str(rv));
        io = capture_gap(c, last, why);
        return io != 0 ? io : rv;
    }
    if (io != 0) {
        snprintf(why, size, "%s: %s", c->lines.dir, err_str(io));
    }
    return rv != 0 ? rv : io;
}

int capture_txns(struct capture *c, struct txn_pages *t, uint64_t from,
                 unsigned done, char *why, size_t size)
{
    const uint32_t *numbers;
    int io, rv;

    /* Select the first new transaction. */
    (void)txn_pages_at(t, done, &numbers);
    rv = begin_at(c, &t->pages, from + done, &io);
    for (unsigned i = done; rv == 0 && i < t->n; i++) {
        const struct rows_source source = source_of(c, from + 1 + i);
        uint32_t n = txn_pages_at(t, i, &numbers);
        rv = emit_rows(c, &t->pages, numbers, n, &source, &io);
    }
    return finish(c, from + t->n, rv, io, why, size);
}

/* NOLINTNEXTLINE(readability-function-size): eight parameters */
int capture_image(struct capture *c, const struct rows_pages *pages,
                  const uint32_t *numbers, uint32_t n, uint64_t from,
                  uint64_t to, char *why, size_t size)
{
    struct rows_source source = source_of(c, to);
    int io, rv = begin_at(c, pages, from, &io);

    source.several = true;
    source.since = from;
    if (rv == 0) {
        rv = emit_rows(c, pages, numbers, n, &source, &io);
    }
    return finish(c, to, rv, io, why, size);
}
