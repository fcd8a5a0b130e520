/* Publishes each change event as one NATS message. An event that is too large
 * for the server is replaced by a gap event.
 *
 * With core NATS, a batch is sent and then flushed, and a failure repeats the
 * whole batch. With a JetStream stream, each event should be stored only once.
 * It is skipped if the cursor (cursor.c) shows that the stream has it already.
 * Otherwise it is sent with an id, by which the server drops duplicates. Its
 * header Marmot-Safe has the txid up to which the stream is then complete.
 *
 * A message to a stream is sent only after the previous one is stored. A server
 * may refuse one message and accept the next, for example when the stream is
 * nearly full. The Nats-Expected-* headers could prevent that in a pipeline,
 * but nats-server 2.9 stores them and then stalls every mirror of the
 * stream. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "changes/sinks/feed.h"
#include "changes/sinks/nats.h"

#define HEADERS_BYTES 400u /* The maximum size of a message's headers. */

/* Creates a missing stream for all databases. */
int stream_open(struct link *l)
{
    const char *subjects[] = {"marmot.>"};
    jsStreamConfig config;
    jsStreamInfo *info = NULL;
    jsOptions options;
    jsErrCode e = 0;
    natsStatus s;

    jsOptions_Init(&options);
    options.Wait = ANSWER_MS;
    s = natsConnection_JetStream(&l->js, l->nc, &options);
    if (s == NATS_OK) {
        s = js_GetStreamInfo(&info, l->js, l->target->stream, NULL, &e);
    }
    if (e == JSStreamNotFoundErr) {
        jsStreamConfig_Init(&config);
        config.Name = l->target->stream;
        config.Subjects = subjects;
        config.SubjectsLen = 1;
        s = js_AddStream(&info, l->js, &config, NULL, &e);
    }
    if (s == NATS_NO_RESPONDERS) {
        snprintf(l->why, sizeof l->why,
                 "the server has no JetStream. Start nats-server with -js");
        return -1;
    }
    if (s != NATS_OK) {
        return link_fail_stream(l, "cannot use", s, e);
    }
    if (info->Config->MaxMsgSize > 0 &&
        (size_t)info->Config->MaxMsgSize < l->bytes_max) {
        l->bytes_max = (size_t)info->Config->MaxMsgSize;
    }
    jsStreamInfo_Destroy(info);
    return 0;
}

/* ---- messages ------------------------------------------------------------ */

struct message {
    char subject[SUBJECT_BYTES], id[SUBJECT_ID_BYTES];
    struct rows_place place;
    const char *data; /* the event, or `gap` */
    size_t len;
    uint64_t safe;  /* the value of SAFE_HEADER */
    struct buf gap; /* replaces an event that is too large for the server */
};

/* The caller closes m->gap, also after a failure. */
static int message_init(struct message *m, struct link *l, const char *line,
                        size_t len)
{
    char why[160];

    *m = (struct message){.data = line, .len = len};
    buf_init(&m->gap, l->bytes_max);
    if (rows_json_place(line, len, &m->place) != 0 ||
        subject_of_line(l->target->db, line, len, m->subject, m->id) != 0) {
        snprintf(l->why, sizeof l->why, "the input is not a change event");
        return -1;
    }
    if (len + HEADERS_BYTES <= l->bytes_max) {
        return 0;
    }
    snprintf(why, sizeof why,
             "this line has %zu bytes, and the NATS server takes %zu: see "
             "max_payload and max_msg_size",
             len, l->bytes_max);
    if (feed_gap_instead(line, len, why, &m->gap) == 0) {
        snprintf(m->subject + subject_of_db(l->target->db, m->subject), 2,
                 "%%");
        m->data = (const char *)m->gap.data;
        m->len = m->gap.len;
    }
    return 0;
}

static natsStatus message_build(const struct link *l, const struct message *m,
                                natsMsg **out)
{
    natsStatus s = natsMsg_Create(out, m->subject, NULL, m->data, (int)m->len);
    char safe[24];

    if (s == NATS_OK) {
        s = natsMsgHeader_Set(*out, ID_HEADER, m->id);
    }
    if (s == NATS_OK) {
        s = natsMsgHeader_Set(*out, FILTER_HEADER, l->target->filter);
    }
    if (s == NATS_OK && m->safe != 0) {
        snprintf(safe, sizeof safe, "%" PRIu64, m->safe);
        s = natsMsgHeader_Set(*out, SAFE_HEADER, safe);
    }
    return s;
}

/* ---- without a stream ---------------------------------------------------- */

static int broadcast(struct link *l, const struct message *m)
{
    natsMsg *built = NULL;
    natsStatus s = message_build(l, m, &built);

    if (s == NATS_OK) {
        s = natsConnection_PublishMsg(l->nc, built);
    }
    natsMsg_Destroy(built);
    return s == NATS_OK ? 0 : link_fail(l, "not sent", s);
}

static int flush(struct link *l)
{
    natsStatus s = natsConnection_FlushTimeout(l->nc, ANSWER_MS);
    const char *text;

    if (s == NATS_OK) { /* the server may have refused a message */
        s = natsConnection_GetLastError(l->nc, &text);
    }
    return s == NATS_OK ? 0 : link_fail(l, "no answer", s);
}

/* ---- to a stream --------------------------------------------------------- */

/* Waits for the acknowledgement. If the server dropped the message because its
 * id is known, *sequence is that of the first message. */
static int store(struct link *l, const struct message *m, uint64_t *sequence,
                 bool *duplicate)
{
    natsMsg *built = NULL;
    jsPubAck *ack = NULL;
    jsErrCode e = 0;
    natsStatus s = message_build(l, m, &built);
    int rv = 0;

    if (s == NATS_OK) {
        s = js_PublishMsg(&ack, l->js, built, NULL, &e);
    }
    natsMsg_Destroy(built);
    if (s == NATS_NO_RESPONDERS ||
        (s == NATS_OK && strcmp(ack->Stream, l->target->stream) != 0)) {
        snprintf(l->why, sizeof l->why,
                 "stream %s does not store the subject %.200s. Add marmot.> to "
                 "its subjects",
                 l->target->stream, m->subject);
        rv = -1;
    } else if (s != NATS_OK) {
        rv = link_fail_stream(l, "cannot publish to", s, e);
    } else {
        *sequence = ack->Sequence;
        *duplicate = ack->Duplicate;
    }
    jsPubAck_Destroy(ack);
    return rv;
}

int stream_compare(struct link *l, uint64_t sequence, uint64_t hash,
                   bool *differs)
{
    natsMsg *original = NULL;
    jsErrCode e = 0;
    natsStatus s =
        js_GetMsg(&original, l->js, l->target->stream, sequence, NULL, &e);

    if (s != NATS_OK) {
        return s == NATS_NOT_FOUND || e == JSNoMessageFoundErr
                   ? 0
                   : link_fail_stream(l, "cannot read from", s, e);
    }
    *differs = cursor_hash(natsMsg_GetData(original),
                           (size_t)natsMsg_GetDataLength(original)) != hash;
    natsMsg_Destroy(original);
    return 0;
}

/* A node of another version may have used the id for another row of the same
 * transaction. The event is then stored with its hash appended to the id. */
static int store_once(struct link *l, struct cursor *c, struct message *m)
{
    uint64_t hash = cursor_hash(m->data, m->len), sequence = 0;
    size_t id_len = strlen(m->id);
    bool duplicate = false, differs = false;
    int rv = c->current ? 0 : cursor_read(c, l, &m->place);

    if (rv != 0 || cursor_take(c, m->place.txid, hash) ||
        (hash == c->last_hash && strcmp(m->id, c->last_id) == 0)) {
        return rv;
    }
    rv = store(l, m, &sequence, &duplicate);
    if (rv == 0 && duplicate) {
        rv = stream_compare(l, sequence, hash, &differs);
    }
    if (rv == 0 && differs) {
        snprintf(m->id + id_len, sizeof m->id - id_len, ":%016" PRIx64, hash);
        rv = store(l, m, &sequence, &duplicate);
    }
    return rv != 0 ? rv : tail_note(l, &m->place, sequence, hash);
}

/* ---- batches ------------------------------------------------------------- */

/* Returns the txid up to which the stream is complete once `m` is stored. */
static uint64_t safe_after(const struct message *m, const struct batch *rest)
{
    struct rows_origin origin;

    if (m->place.row + 1 == m->place.rows) {
        return m->place.txid;
    }
    if (rest->len == 0 && rest->txid != 0) {
        return rest->txid; /* the filter has removed the remaining events */
    }
    return rows_line_origin(m->data, m->len, &origin) == 0 && origin.several
               ? origin.since
               : m->place.txid - 1;
}

static int publish_first(struct link *l, struct cursor *c, struct batch *b)
{
    const char *end = memchr(b->lines, '\n', b->len);
    size_t len = end == NULL ? b->len : (size_t)(end - b->lines);
    size_t next = end == NULL ? len : len + 1;
    const struct batch rest = {b->lines + next, b->len - next, b->txid};
    struct message m;
    int rv = message_init(&m, l, b->lines, len);

    if (rv == 0) {
        m.safe = safe_after(&m, &rest);
        rv = l->js != NULL ? store_once(l, c, &m) : broadcast(l, &m);
    }
    if (rv == 0) {
        *b = rest;
    }
    buf_close(&m.gap);
    return rv;
}

int publish_lines(struct link *l, struct cursor *c, struct batch *b)
{
    struct batch unconfirmed = *b;
    int rv = 0;

    /* Core NATS confirms only the batch as a whole. */
    struct batch *left = l->js != NULL ? b : &unconfirmed;

    while (rv == 0 && left->len > 0) {
        rv = publish_first(l, c, left);
    }
    return rv == 0 && l->js == NULL ? flush(l) : rv;
}
