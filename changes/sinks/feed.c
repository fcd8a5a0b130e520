#include "changes/sinks/feed.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "changes/rows/line.h"
#include "changes/sinks/streams.h"

#define LINES_MAX 1000u         /* The most events in one batch. */
#define LINES_BYTES (16u << 20) /* A batch ends once it reaches this size. */
#define READ_BYTES (256u << 10)
#define LINE_BYTES_MAX (1u << 30)

/* ---- batches ------------------------------------------------------------- */

/* Returns the size in bytes of the next batch, which has whole transactions if
 * they fit. *txid is 0 if the batch ends inside a transaction. */
static size_t take_lines(const struct buf *in, uint64_t *txid)
{
    const char *bytes = (const char *)in->data, *end;
    size_t at = 0, whole = 0;
    struct rows_place place;
    unsigned n = 0;

    *txid = 0;
    while (n < LINES_MAX && at < LINES_BYTES && at < in->len &&
           (end = memchr(bytes + at, '\n', in->len - at)) != NULL) {
        size_t next = (size_t)(end - bytes) + 1;
        if (rows_json_place(bytes + at, next - 1 - at, &place) == 0 &&
            place.row + 1 == place.rows) {
            whole = next;
            *txid = place.txid;
        }
        at = next;
        n++;
    }
    if (whole > 0) {
        return whole;
    }
    return n == LINES_MAX || at >= LINES_BYTES ? at : 0;
}

/* Sends the events that pass the filter. */
static int send_wanted(const struct feed *f, const char *bytes, size_t len,
                       uint64_t txid)
{
    struct buf kept;
    int rv = 0;

    buf_init(&kept, LINE_BYTES_MAX);
    for (size_t at = 0, n; at < len; at += n) {
        const char *line = bytes + at, *end = memchr(line, '\n', len - at);
        n = end == NULL ? len - at : (size_t)(end - line) + 1;
        if (rows_line_crosses(f->tables, line, n - 1)) {
            buf_append(&kept, ROWS_CROSSING_GAP, strlen(ROWS_CROSSING_GAP));
            buf_append(&kept, line + strlen(ROWS_SCHEMA_OP),
                       n - strlen(ROWS_SCHEMA_OP));
        } else if (rows_line_wanted(f->tables, line, n - 1)) {
            buf_append(&kept, line, n);
        }
    }
    if (kept.err != 0) {
        fprintf(stderr, "marmot: cannot filter the events: out of memory\n");
        rv = 1;
    } else if (kept.len > 0) {
        rv = f->send(f->data, (const char *)kept.data, kept.len, txid);
    }
    buf_close(&kept);
    return rv;
}

bool feed_print(const struct feed *f, const char *line)
{
    return dprintf(f->socket != 0 ? f->socket : STDOUT_FILENO, "%s\n", line) >
           0;
}

static bool is_closed(const struct feed *f, int wait_ms)
{
    struct pollfd in = {.fd = f->socket};

    return poll(&in, 1, wait_ms) > 0 &&
           (in.revents & (POLLHUP | POLLERR | POLLNVAL)) != 0;
}

static int send_all(struct feed *f, struct buf *in)
{
    uint64_t txid;
    size_t len;

    while ((len = take_lines(in, &txid)) > 0) {
        const char *bytes = (const char *)in->data;
        char text[24];
        int rv;
        if (f->socket != 0 && is_closed(f, 0)) {
            return 1; /* Another stream sends these events. */
        }
        rv = f->tables != NULL ? send_wanted(f, bytes, len, txid)
                               : f->send(f->data, bytes, len, txid);
        if (rv != 0) {
            return rv;
        }
        buf_consume(in, len);
        snprintf(text, sizeof text, "%" PRIu64, txid);
        if ((txid != 0 || f->socket != 0) &&
            !feed_print(f, txid != 0 ? text : STREAM_ADVANCED)) {
            return 1;
        }
    }
    return 0;
}

int feed_run(struct feed *f)
{
    struct buf in;
    uint8_t *room;
    int rv = 0;

    buf_init(&in, LINE_BYTES_MAX);
    while (rv == 0 && (room = buf_room(&in, READ_BYTES)) != NULL) {
        ssize_t n = read(f->socket, room, READ_BYTES);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0 && f->socket == 0) {
            fprintf(stderr, "marmot: standard input: %s\n", strerror(errno));
            rv = 1;
        }
        if (n <= 0) {
            break;
        }
        buf_added(&in, (size_t)n);
        if (memchr(room, '\n', (size_t)n) != NULL) { /* An event is complete. */
            rv = send_all(f, &in);
        }
    }
    if (in.err != 0) {
        fprintf(stderr, "marmot: a line is too long\n");
        rv = 1;
    }
    buf_close(&in);
    return rv;
}

const char *feed_setting(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && *value != '\0' ? value : NULL;
}

void feed_why(const struct feed *f, const char *why)
{
    (void)feed_print(f, why);
}

bool feed_pause(const struct feed *f, unsigned *delay_s, unsigned min_s,
                unsigned max_s)
{
    if (f->socket != 0 && min_s == 0) {
        (void)feed_print(f, STREAM_FAILED);
    }
    *delay_s = *delay_s == 0 ? 1 : 2 * *delay_s;
    *delay_s = *delay_s < max_s ? *delay_s : max_s;
    return is_closed(f, (int)(*delay_s > min_s ? *delay_s : min_s) * 1000);
}

int feed_gap_instead(const char *line, size_t len, const char *why,
                     struct buf *out)
{
    static const char start[] = "{\"op\":\"gap\",\"why\":\"";
    struct rows_origin origin;
    size_t body = len > 0 && line[len - 1] == '\n' ? len - 1 : len;

    if (rows_line_origin(line, body, &origin) != 0) {
        return ERR_CORRUPT;
    }
    buf_append(out, start, strlen(start));
    buf_append(out, why, strlen(why));
    buf_append(out, "\"", 1);
    return buf_append(out, origin.source, len - (size_t)(origin.source - line));
}
