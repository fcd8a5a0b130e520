#include "pane/follow.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/flags.h"
#include "pane/answer.h"
#include "pane/server_internal.h"

#define BLOCK_BYTES 65536u

struct following {
    struct waiter waiter;
    struct pane_lines *lines;
};

static void close_lines(struct waiter *w)
{
    struct following *f = LIST_ENTRY(w, struct following, waiter);

    if (f->lines != NULL) {
        w->pane->options.source->event_log_close(f->lines);
        f->lines = NULL;
    }
}

static ssize_t on_more(void *cls, uint64_t position, char *out, size_t max)
{
    struct following *f = cls;
    const struct pane_source *s = f->waiter.pane->options.source;
    long n;

    (void)position;
    if (f->waiter.pane->stopping || f->lines == NULL) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    n = s->lines_read(f->lines, out, max);
    if (n == 0) {
        waiter_sleep(&f->waiter);
    }
    return n < 0 ? MHD_CONTENT_READER_END_OF_STREAM : (ssize_t)n;
}

/* Parses TXID, an event id HISTORY:TXID, or a position TXID:HASH as `marmot
 * backup` prints it. */
static bool read_place(const char *text, struct pane_lines_wanted *wanted)
{
    size_t most = sizeof wanted->history - 1;
    size_t digits = strspn(text, "0123456789abcdef");
    char txid[24];

    if (digits == most && text[digits] == ':') {
        memcpy(wanted->history, text, most);
        text += digits + 1;
        digits = strlen(text);
    } else if (text[digits] != ':') {
        digits = strlen(text);
    }
    snprintf(txid, sizeof txid, "%.*s", (int)digits, text);
    return digits < sizeof txid &&
           flags_number(txid, 0, INT64_MAX, &wanted->after);
}

/* A browser that reconnects sends the id of its last event. Returns false if
 * the value is invalid. */
static bool read_after(struct MHD_Connection *c,
                       struct pane_lines_wanted *wanted)
{
    const char *text =
        MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Last-Event-ID");

    if (text == NULL) {
        text = MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "after");
    }
    wanted->after = PANE_LINES_NEW;
    if (text == NULL) {
        return true;
    }
    if (strcmp(text, "oldest") == 0) {
        wanted->after = PANE_LINES_OLDEST;
        return true;
    }
    return read_place(text, wanted);
}

static void add_txid(struct MHD_Response *r, const char *name, uint64_t txid)
{
    char text[24];

    snprintf(text, sizeof text, "%" PRIu64, txid);
    MHD_add_response_header(r, name, text);
}

static enum MHD_Result begin(struct following *f,
                             const struct pane_lines_head *head)
{
    struct MHD_Response *r = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, BLOCK_BYTES, on_more, f, NULL);

    if (r == NULL) {
        return MHD_NO;
    }
    MHD_add_response_header(r, "Content-Type", "text/event-stream");
    MHD_add_response_header(r, "X-Accel-Buffering", "no"); /* for nginx */
    add_txid(r, "X-Marmot-After", head->after);
    add_txid(r, "X-Marmot-Last", head->last);
    return answer_response(f->waiter.connection, MHD_HTTP_OK, r);
}

enum MHD_Result pane_follow(struct pane *p, struct MHD_Connection *c,
                            const char *name, struct following **f)
{
    const struct pane_source *s = p->options.source;
    struct pane_lines_wanted wanted = {.db = name,
                                       .tables = MHD_lookup_connection_value(
                                           c, MHD_GET_ARGUMENT_KIND, "tables"),
                                       .wake = waiter_wake};
    struct pane_lines_head head;
    char why[300] = "";
    int rv;

    if (!read_after(c, &wanted)) {
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "after= takes a txid, an id of these events, a "
                            "position, or `oldest`");
    }
    if (wanted.tables != NULL && *wanted.tables == '\0') {
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "tables= takes names with commas between them; * "
                            "stands for any text");
    }
    *f = calloc(1, sizeof **f);
    if (*f == NULL) {
        return MHD_NO;
    }
    waiter_reap(p);
    waiter_init(&(*f)->waiter, p, c);
    (*f)->waiter.abandon = close_lines;
    wanted.arg = &(*f)->waiter;
    rv =
        s->event_log_open(s->of, &wanted, &(*f)->lines, &head, why, sizeof why);
    if (rv != 0) {
        (*f)->lines = NULL;
        return answer_error(c,
                            rv == ERR_NOT_FOUND  ? MHD_HTTP_NOT_FOUND
                            : rv == ERR_MISMATCH ? MHD_HTTP_GONE
                                                 : MHD_HTTP_SERVICE_UNAVAILABLE,
                            why);
    }
    return begin(*f, &head);
}

void pane_follow_free(struct following *f)
{
    close_lines(&f->waiter);
    list_remove(&f->waiter.link);
    free(f);
}
