/* The stream is the cursor. Each message names its filter and the txid up to
 * which the stream has everything for that filter. A publisher that starts
 * reads backwards to its filter's newest message.
 *
 * If that message is in the middle of a transaction, the publisher also reads
 * the stored part of the transaction and later skips those events by content.
 * It cannot go by their numbers, because a node of another version may have
 * numbered the transaction differently.
 *
 * If nothing is found, the node's own cursor and the stream's duplicate window
 * remain, so a failure here repeats events but never loses one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "changes/sinks/nats.h"

#define FOREIGN_MAX 1000u /* consecutive messages of other publishers */
#define STORED_MAX (1u << 22)

struct stored_event {
    uint64_t hash;
    bool taken;
};

void cursor_init(struct cursor *c)
{
    *c = (struct cursor){0};
    buf_init(&c->stored, STORED_MAX * sizeof(struct stored_event));
}

void cursor_close(struct cursor *c)
{
    buf_close(&c->stored);
}

uint64_t cursor_hash(const char *line, size_t len)
{
    static const char key[] = ",\"ts_ms\":";
    struct rows_origin origin;
    struct rows_place place;
    size_t body, end;
    uint64_t hash;

    if (rows_json_place(line, len, &place) != 0 ||
        rows_line_origin(line, len, &origin) != 0) {
        return 0;
    }
    body = end = (size_t)(origin.source - line);
    while (end > 0 && line[end - 1] >= '0' && line[end - 1] <= '9') {
        end--;
    }
    if (end >= strlen(key) &&
        memcmp(line + end - strlen(key), key, strlen(key)) == 0) {
        body = end - strlen(key);
    }
    hash = XXH3_64bits_withSeed(line, body, place.txid);
    return origin.has_table
               ? XXH3_64bits_withSeed(origin.table, origin.table_len, hash)
               : hash;
}

/* ---- reading backwards --------------------------------------------------- */

struct scan {
    struct cursor *cursor;
    const struct nats_target *target;
    const struct rows_place *next;
    char prefix[SUBJECT_BYTES]; /* of the database's subjects */
    unsigned foreign;           /* messages since the last one of this filter */
    bool done;
};

static const char *header(natsMsg *m, const char *name)
{
    const char *value = NULL;

    return natsMsgHeader_Get(m, name, &value) == NATS_OK ? value : NULL;
}

/* Released versions wrote no FILTER_HEADER. Such a message counts if this
 * filter would have sent it. */
static bool is_own(const struct scan *s, natsMsg *m, struct rows_place *place)
{
    const char *line = natsMsg_GetData(m), *filter = header(m, FILTER_HEADER);
    size_t len = (size_t)natsMsg_GetDataLength(m);

    if (strncmp(natsMsg_GetSubject(m), s->prefix, strlen(s->prefix)) != 0 ||
        len == 0 || rows_json_place(line, len, place) != 0 ||
        strcmp(place->history, s->next->history) != 0) {
        return false;
    }
    if (filter != NULL) {
        return strcmp(filter, s->target->filter) == 0;
    }
    return s->target->tables == NULL ||
           rows_line_wanted(s->target->tables, line, len);
}

/* A message without FILTER_HEADER cannot be from a receiver that is new, so its
 * SAFE_HEADER says nothing about the other tables of such a receiver. */
static uint64_t safe_of(const struct scan *s, natsMsg *m)
{
    const char *safe = header(m, SAFE_HEADER);

    return safe != NULL &&
                   (s->target->resumes || header(m, FILTER_HEADER) != NULL)
               ? strtoull(safe, NULL, 10)
               : 0;
}

static void look_at(struct scan *s, natsMsg *m)
{
    struct cursor *c = s->cursor;
    struct stored_event event = {0};
    struct rows_place place;
    const char *id = header(m, ID_HEADER);
    uint64_t safe;

    if (id == NULL || !is_own(s, m, &place)) {
        return;
    }
    s->foreign = 0;
    event.hash =
        cursor_hash(natsMsg_GetData(m), (size_t)natsMsg_GetDataLength(m));
    if (c->last_id[0] == '\0') {
        snprintf(c->last_id, sizeof c->last_id, "%s", id);
        c->last_hash = event.hash;
    }
    safe = safe_of(s, m);
    c->safe = safe > c->safe ? safe : c->safe;
    s->done = c->stored_known || place.txid <= c->safe ||
              place.txid < s->next->txid ||
              buf_append(&c->stored, &event, sizeof event) != 0;
}

static int by_hash(const void *a, const void *b)
{
    const struct stored_event *x = a, *y = b;

    return (x->hash > y->hash) - (x->hash < y->hash);
}

static bool is_missing(natsStatus status, jsErrCode code)
{
    return status == NATS_NOT_FOUND || code == JSNoMessageFoundErr;
}

static int scan_back(struct scan *s, struct link *l)
{
    char subjects[SUBJECT_BYTES + 1];
    natsMsg *m = NULL;
    jsErrCode code = 0;
    natsStatus status;
    uint64_t sequence;

    snprintf(subjects, sizeof subjects, "%s>", s->prefix);
    status = js_GetLastMsg(&m, l->js, l->target->stream, subjects, NULL, &code);
    sequence = status == NATS_OK ? natsMsg_GetSequence(m) : 0;
    while (status == NATS_OK || is_missing(status, code)) {
        s->foreign++;
        if (status == NATS_OK) {
            look_at(s, m);
            natsMsg_Destroy(m);
        }
        if (s->done || s->foreign > FOREIGN_MAX || sequence <= 1) {
            return 0;
        }
        code = 0;
        status =
            js_GetMsg(&m, l->js, l->target->stream, --sequence, NULL, &code);
    }
    return link_fail_stream(l, "cannot read the end of", status, code);
}

int cursor_read(struct cursor *c, struct link *l, const struct rows_place *next)
{
    struct scan s = {.cursor = c, .target = l->target, .next = next};

    subject_of_db(l->target->db, s.prefix);
    c->last_id[0] = '\0';
    if (!c->stored_known) {
        buf_reset(&c->stored);
    }
    if (scan_back(&s, l) != 0) {
        return -1;
    }
    if (c->stored_known) {
        c->current = true;
        return 0;
    }
    if (c->stored.len > 0) {
        qsort(c->stored.data, c->stored.len / sizeof(struct stored_event),
              sizeof(struct stored_event), by_hash);
    }
    c->current = c->stored_known = true;
    return 0;
}

/* ---- using it ------------------------------------------------------------ */

bool cursor_take(struct cursor *c, uint64_t txid, uint64_t hash)
{
    struct stored_event *events = (void *)c->stored.data;
    size_t n = c->stored.len / sizeof *events, low = 0, high = n;

    if (txid <= c->safe) {
        return true;
    }
    /* Equal events are taken in order, so the first free one can be bisected.
     */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (events[middle].hash < hash ||
            (events[middle].hash == hash && events[middle].taken)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == n || events[low].hash != hash) {
        return false;
    }
    events[low].taken = true;
    return true;
}
