#include "node/changes/reader_strict.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "changes/rows/json.h"

#define CHUNK_BYTES ((size_t)96 << 10)
#define RENAMED ",\"renamed_from\":\""

struct event {
    const char *text;
    size_t len; /* without the newline */
    struct rows_place place;
    bool is_row, is_gap, is_rename;
};

bool reader_is_initial_gap(const char *text, size_t len, uint64_t txid)
{
    static const char start[] = "{\"op\":\"gap\",\"why\"";

    return txid == 1 && len >= sizeof start &&
           memcmp(text, start, sizeof start - 1) == 0;
}

static int read_event(const char *bytes, uint64_t at, uint64_t size,
                      struct event *e)
{
    const char *text = bytes + at, *end = memchr(text, '\n', size - at);
    const char *op = text + strlen("{\"op\":\"");
    struct rows_origin origin;

    if (end == NULL) {
        return ERR_CORRUPT;
    }
    *e = (struct event){.text = text, .len = (size_t)(end - text)};
    if (rows_json_place(text, e->len, &e->place) != 0 ||
        rows_line_origin(text, e->len, &origin) != 0) {
        return ERR_CORRUPT;
    }
    e->is_row = op[1] == '"' && !origin.several;
    e->is_gap = origin.several || strncmp(op, "gap\"", 4) == 0;
    e->is_rename = !e->is_row && !e->is_gap &&
                   memmem(text, e->len, RENAMED, strlen(RENAMED)) != NULL;
    return 0;
}

/* Counts the row events of the transaction at r->at, and looks for gaps. */
static int begin_transaction(struct lines_reader *r, const char *bytes,
                             uint64_t size)
{
    struct event e;
    uint64_t at = r->at;

    r->strict.row = r->strict.rows = 0;
    do {
        if (read_event(bytes, at, size, &e) != 0) {
            return ERR_CORRUPT;
        }
        r->strict.rows += e.is_row;
        if ((e.is_gap || e.is_rename) && e.place.txid > r->pass_upto) {
            r->hole = e.place.txid;
            r->common =
                e.is_rename || reader_is_initial_gap(e.text, e.len, r->hole)
                    ? r->hole
                    : 0;
        }
        at += e.len + 1;
    } while (r->hole == 0 && e.place.row + 1 < e.place.rows);
    return 0;
}

/* Copies the next part of a row event, and ends it with its new numbers. */
static void copy_part(struct lines_reader *r, const char *bytes)
{
    struct strict_state *s = &r->strict;
    size_t len = s->body_end - r->at;
    char end[128];

    len = len < CHUNK_BYTES ? len : CHUNK_BYTES;
    buf_append(&r->out, bytes + r->at, len);
    r->at += len;
    if (r->at < s->body_end) {
        return;
    }
    snprintf(end, sizeof end,
             ROWS_PLACE "%" PRIu64 ",\"row\":%" PRIu32 ",\"rows\":%" PRIu32
                        ",\"history\":\"%s\"}}\n",
             s->place.txid, s->row, s->rows, s->place.history);
    buf_append(&r->out, end, strlen(end));
    s->delivered = s->place.txid;
    if (++s->row == s->rows) {
        r->after = s->place.txid;
    }
    r->at = s->line_end;
    r->in_line = false;
}

static int begin_event(struct lines_reader *r, const char *bytes, uint64_t size)
{
    struct event e;
    const char *place;
    int rv = read_event(bytes, r->at, size, &e);

    if (rv == 0 && e.place.row == 0) {
        rv = begin_transaction(r, bytes, size);
    }
    if (rv != 0 || r->hole != 0) {
        return rv;
    }
    if (!e.is_row) {
        r->at += e.len + 1;
        r->after = e.place.row + 1 == e.place.rows ? e.place.txid : r->after;
        return 0;
    }
    place = e.text + e.len - strlen(ROWS_PLACE);
    while (memcmp(place, ROWS_PLACE, strlen(ROWS_PLACE)) != 0) {
        place--;
    }
    r->strict.place = e.place;
    r->strict.body_end = (uint64_t)(place - bytes);
    r->strict.line_end = r->at + e.len + 1;
    r->in_line = true;
    return 0;
}

int reader_strict_some(struct lines_reader *r, const char *bytes, uint64_t size)
{
    int rv = 0;

    while (rv == 0 && r->out.err == 0 && r->hole == 0 && r->at < size &&
           r->out.len < CHUNK_BYTES) {
        if (r->in_line) {
            copy_part(r, bytes);
        } else {
            rv = begin_event(r, bytes, size);
        }
    }
    return rv != 0 ? rv : r->out.err;
}
