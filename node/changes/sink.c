/* A sink connects a reader of the event files (subscription.h) to a program.
 * For exec:, the program is a child process with three pipes. Otherwise it is a
 * socket to the receiver's shared sender (changes/sinks/streams.h).
 *
 * The sink writes one block of events at a time, and reads the next only when
 * that write has finished, so a slow program causes no buffering here. It
 * tracks two txids: `given`, up to which it has sent events, and `said`, up to
 * which the program has acknowledged them. An acknowledgement beyond `given` is
 * ignored.
 *
 * If the first events have expired, the program gets a gap event in their
 * place. A strict program, which accepts only row events, instead receives
 * the gap when it starts, and must acknowledge it.
 *
 * To stop a child, the sink sends SIGTERM to its process group, and SIGKILL 5 s
 * later. The sink is freed when the last of its handles has closed. */
#include "node/changes/sink.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/log.h"
#include "changes/rows/json.h"
#include "changes/sinks/url.h"
#include "node/changes/sink_program.h"
#include "node/changes/subscription.h"

#define BLOCK_BYTES 65536u
#define LINE_BYTES 800u
#define KILL_MS 5000u /* SIGKILL follows SIGTERM after this delay. */

/* The bytes that a program has printed since its last line feed. */
struct line {
    char text[LINE_BYTES];
    size_t len;
};

struct sink {
    struct node *node;
    struct sink_events events;
    char db[DB_NAME_MAX + 1];
    uv_process_t process;
    uv_pipe_t in, out, err; /* These are the program's standard streams. */
    uv_timer_t killing;
    unsigned open; /* This many handles are not closed yet. */
    struct pane_lines *lines;
    uv_write_t write;
    bool writing, closed;
    /* In this order: SIGTERM was sent, SIGKILL was sent, the program exited. */
    bool ending, killed, over;
    bool gap_pending; /* the program has not acknowledged MARMOT_GAP */
    /* `shared` means that the sink is a stream of a sender. sink_drain() sets
     * `drains`. */
    bool shared, drains;
    pid_t group;
    /* Events were sent up to txid `given`, and acknowledged up to `said`. */
    uint64_t given, said;
    /* The program last accepted events or printed a txid at this time. */
    uint64_t life_us;
    char why[100]; /* sink_end() was called for this reason. */
    char block[BLOCK_BYTES];
    char answer[256]; /* This buffers the program's output. */
    struct line out_line, err_line;
};

static void on_closed(uv_handle_t *h)
{
    struct sink *s = h->data;

    if (--s->open == 0) {
        free(s);
    }
}

/* ---- stopping ------------------------------------------------------------ */

static void kill_group(uv_timer_t *timer)
{
    struct sink *s = timer->data;

    kill(-s->group, SIGKILL);
    s->killed = true;
    if (s->over) {
        uv_close((uv_handle_t *)timer, on_closed);
    }
}

/* Signals the process group, so that the children of the shell exit too. */
static void terminate(struct sink *s)
{
    if (s->process.pid > 0 && !s->ending) {
        s->ending = true;
        s->group = s->process.pid;
        kill(-s->group, SIGTERM);
        uv_timer_start(&s->killing, kill_group, KILL_MS, 0);
    }
}

static void close_process(struct sink *s)
{
    bool waits = s->ending && !s->killed && kill(-s->group, 0) == 0;

    s->over = true;
    if (s->process.loop != NULL) {
        uv_close((uv_handle_t *)&s->process, on_closed);
    } else {
        s->open--; /* The start failed before the handle was initialized. */
    }
    if (!waits) {
        uv_close((uv_handle_t *)&s->killing, on_closed);
    }
}

/* The loop still collects the program's exit status, but that does not delay
 * the node's own exit. */
static void release(struct sink *s)
{
    if (s->closed) {
        return;
    }
    s->closed = true;
    if (s->lines != NULL) {
        follow_close(s->lines);
    }
    uv_close((uv_handle_t *)&s->in, on_closed);
    uv_close((uv_handle_t *)&s->out, on_closed);
    if (uv_is_active((uv_handle_t *)&s->err)) {
        uv_unref((uv_handle_t *)&s->err);
    } else if (!uv_is_closing((uv_handle_t *)&s->err)) {
        uv_close((uv_handle_t *)&s->err, on_closed);
    }
    if (s->process.pid > 0) {
        terminate(s);
        uv_unref((uv_handle_t *)&s->process);
        uv_unref((uv_handle_t *)&s->killing);
    } else {
        close_process(s);
    }
}

void sink_close(struct sink *s)
{
    release(s);
}

static void end(struct sink *s, const char *why)
{
    if (!s->closed) {
        struct sink_events events = s->events;
        char text[sizeof s->why];
        snprintf(text, sizeof text, "%s", s->why[0] != '\0' ? s->why : why);
        release(s);
        events.ended(events.data, text);
    }
}

void sink_end(struct sink *s, const char *why)
{
    snprintf(s->why, sizeof s->why, "%s", why);
    if (s->shared) {
        end(s, why);
    } else {
        terminate(s);
    }
}

static void on_ended(uv_process_t *process, int64_t status, int signal)
{
    struct sink *s = process->data;
    char why[60];

    snprintf(why, sizeof why, "it has exited with status %d",
             signal != 0 ? 128 + signal : (int)status);
    process->pid = 0;
    if (s->closed) {
        close_process(s);
    }
    end(s, why);
}

uint64_t sink_silent_us(const struct sink *s)
{
    return !s->ending && (s->writing || s->gap_pending || s->given > s->said)
               ? s->node->env.now_us(s->node) - s->life_us
               : 0;
}

void sink_drain(struct sink *s)
{
    s->drains = true;
    follow_freeze(s->lines);
}

bool sink_drains(const struct sink *s)
{
    return s->drains;
}

bool sink_is_idle(const struct sink *s)
{
    return !s->writing && !s->gap_pending && s->said >= s->given &&
           follow_is_at_end(s->lines);
}

uint64_t sink_missing(const struct sink *s)
{
    return follow_missing(s->lines);
}

uint64_t sink_given(const struct sink *s)
{
    return s->given;
}

static void note_progress(struct sink *s)
{
    s->life_us = s->node->env.now_us(s->node);
}

/* ---- writing events ------------------------------------------------------ */

static void pump(void *arg);

static void on_written(uv_write_t *w, int status)
{
    struct sink *s = w->data;

    s->writing = false;
    if (!s->closed && status == 0) {
        note_progress(s);
        /* A failed write is ignored, because on_ended() reports the exit. */
        pump(s);
    }
}

static void write_block(struct sink *s, size_t len)
{
    uv_buf_t buf = uv_buf_init(s->block, (unsigned)len);

    note_progress(s);
    s->write.data = s;
    s->writing =
        uv_write(&s->write, (uv_stream_t *)&s->in, &buf, 1, on_written) == 0;
}

/* A strict program cannot acknowledge transactions that have no row events. */
static void acknowledge_skipped(struct sink *s)
{
    uint64_t txid = s->gap_pending ? 0 : follow_skipped(s->lines, s->said);

    if (txid > s->said) {
        s->given = s->said = txid;
        s->events.safe(s->events.data, txid);
    }
}

/* Sends the next events. While the pipe is full, no more events are read. */
static void pump(void *arg)
{
    struct sink *s = arg;
    long n;

    if (s->closed || s->writing || s->lines == NULL) {
        return;
    }
    acknowledge_skipped(s);
    n = follow_read(s->lines, s->block, sizeof s->block);
    if (n > 0) {
        s->given = follow_after(s->lines);
        write_block(s, (size_t)n);
    }
    if (n < 0) {
        end(s, n == ERR_NOT_FOUND ? "the next events are no longer stored"
                                  : "its events cannot be read");
    }
}

uint64_t sink_hole(const struct sink *s)
{
    return s->gap_pending ? 0 : follow_hole(s->lines);
}

bool sink_hole_is_common(const struct sink *s)
{
    return follow_hole_is_common(s->lines);
}

void sink_pass(struct sink *s, uint64_t txid)
{
    follow_pass(s->lines, txid);
    pump(s);
}

/* ---- reading acknowledgments --------------------------------------------- */

static void on_alloc(uv_handle_t *h, size_t wanted, uv_buf_t *out)
{
    struct sink *s = h->data;

    (void)wanted;
    *out = uv_buf_init(s->answer, sizeof s->answer);
}

/* Ignores a txid that the program has not been sent. Accepting it would skip
 * all events up to that txid. */
static void take_txid(struct sink *s, uint64_t txid)
{
    if (txid <= s->given) {
        note_progress(s);
        s->said = txid;
        s->gap_pending = false;
        s->events.safe(s->events.data, txid);
        acknowledge_skipped(s);
    }
}

/* Returns true if `l` has a line. A longer one is split. */
static bool add_to_line(struct line *l, char c)
{
    if (c != '\n' && c != '\r') {
        l->text[l->len++] = c;
    }
    l->text[l->len] = '\0';
    return l->len > 0 && (c == '\n' || l->len == sizeof l->text - 1);
}

/* A program's output can have rows or passwords. Status shows the node's
 * warnings to every user, so this must not be one. */
static void log_output(const struct sink *s, struct line *l)
{
    log_info("publish_output", "db=%s text=%s", s->db, l->text);
    l->len = 0;
}

static void take_line(struct sink *s)
{
    const char *line = s->out_line.text;
    uint64_t txid;

    if (flags_number(line, 0, INT64_MAX, &txid)) {
        take_txid(s, txid);
    } else if (!s->shared) {
        log_output(s, &s->out_line);
        s->events.said(s->events.data,
                       "it has printed a line that is no txid; see "
                       "publish_output in the node's log");
    } else if (strcmp(line, STREAM_FAILED) == 0) {
        s->events.attempted(s->events.data, true);
    } else if (strcmp(line, STREAM_ADVANCED) == 0) {
        s->events.attempted(s->events.data, false);
    } else {
        s->events.said(s->events.data, line);
    }
    s->out_line.len = 0;
}

/* The pipe outlasts the sink, because a program that is being stopped may still
 * print an error. */
static void on_error_output(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct sink *s = stream->data;

    for (ssize_t i = 0; i < n; i++) {
        if (add_to_line(&s->err_line, buf->base[i])) {
            log_output(s, &s->err_line);
        }
    }
    if (n < 0) {
        if (s->err_line.len > 0) {
            log_output(s, &s->err_line);
        }
        uv_close((uv_handle_t *)stream, on_closed);
    }
}

static void on_answer(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct sink *s = stream->data;

    for (ssize_t i = 0; i < n && !s->closed; i++) {
        if (add_to_line(&s->out_line, buf->base[i])) {
            take_line(s);
        }
    }
    if (n < 0) {
        uv_read_stop(stream);
    }
    if (n < 0 && s->shared) {
        end(s, "the sender process has exited");
    }
}

/* ---- starting ------------------------------------------------------------ */

/* Sends a gap as the first event, because the events after wanted->after up to
 * `txid` have been deleted. */
static void send_gap(struct sink *s, const struct sink_wanted *wanted,
                     uint64_t txid)
{
    struct timespec t;
    struct buf out;

    clock_gettime(CLOCK_REALTIME, &t);
    buf_init(&out, BLOCK_BYTES);
    if (rows_json_gap(&(struct rows_source){.db = wanted->db,
                                            .history = wanted->history,
                                            .txid = txid,
                                            .rows = 1,
                                            .time_ms = t.tv_sec * 1000,
                                            .several = true,
                                            .since = wanted->after},
                      "not sent before -changes-keep was reached", &out) == 0) {
        memcpy(s->block, out.data, out.len);
        write_block(s, out.len);
    }
    buf_close(&out);
}

static int open_lines(struct sink *s, const struct sink_wanted *wanted,
                      uint64_t *lost, char *why, size_t size)
{
    struct pane_lines_wanted lines = {.db = wanted->db,
                                      .backlog = wanted->backlog,
                                      .after = wanted->after,
                                      .wake = pump,
                                      .arg = s};
    struct pane_lines_head head;
    int rv;

    snprintf(lines.history, sizeof lines.history, "%s", wanted->history);
    rv = follow_open_raw(s->node, &lines, &s->lines, &head, why, size);
    *lost = 0;
    if (rv == ERR_MISMATCH) {
        lines.after = PANE_LINES_OLDEST;
        rv = follow_open_raw(s->node, &lines, &s->lines, &head, why, size);
        *lost = rv == 0 ? head.after - wanted->after : 0;
    }
    if (rv == 0) {
        s->given = s->said = head.after;
    }
    return rv;
}

static void open_handles(struct sink *s, uv_loop_t *loop)
{
    s->open = 5;
    s->process.data = s->in.data = s->out.data = s->err.data = s->killing.data =
        s;
    uv_pipe_init(loop, &s->in, 0);
    uv_pipe_init(loop, &s->out, 0);
    uv_pipe_init(loop, &s->err, 0);
    uv_timer_init(loop, &s->killing);
}

/* Returns the txid up to which the program must be told of a gap, or 0. */
static uint64_t begin_strict(struct sink *s, const struct sink_wanted *wanted,
                             uint64_t lost)
{
    uint64_t upto = wanted->gap_upto > s->said ? wanted->gap_upto
                    : lost > 0                 ? s->said
                                               : 0;

    follow_strict(s->lines);
    follow_pass(s->lines, upto);
    s->gap_pending = upto != 0;
    note_progress(s);
    return upto;
}

static int open_stream(struct sink *s, const struct sink_wanted *wanted,
                       const struct sink_program *p, char *why, size_t size)
{
    struct stream_header header = {.resumes =
                                       wanted->after != PANE_LINES_OLDEST};
    int fd, copy;

    snprintf(header.db, sizeof header.db, "%s", p->db);
    if (p->gap_upto != 0) {
        snprintf(header.gap, sizeof header.gap, "%" PRIu64 "-%" PRIu64,
                 p->after, p->gap_upto);
    }
    s->shared = true;
    fd = sender_stream(wanted->sender, &header, why, size);
    if (fd < 0) {
        return fd;
    }
    (void)uv_pipe_open(&s->in, fd);
    copy = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (copy < 0) {
        snprintf(why, size, "the node has no descriptors left");
        return -EMFILE;
    }
    return uv_pipe_open(&s->out, copy);
}

int sink_open(struct node *n, const struct sink_wanted *wanted,
              struct sink **out, uint64_t *lost, char *why, size_t size)
{
    struct sink *s = calloc(1, sizeof *s);
    bool strict = url_is_strict(wanted->url);
    struct sink_program program;
    uint64_t gap_upto;
    int rv;

    if (s == NULL) {
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    s->node = n;
    s->events = wanted->events;
    snprintf(s->db, sizeof s->db, "%s", wanted->db);
    rv = open_lines(s, wanted, lost, why, size);
    if (rv != 0) {
        free(s);
        return rv;
    }
    follow_pass(s->lines, wanted->gap_upto);
    gap_upto = strict ? begin_strict(s, wanted, *lost) : 0;
    open_handles(s, n->loop);
    program = (struct sink_program){.db = wanted->db,
                                    .url = wanted->url,
                                    .after = strict ? s->said - *lost : s->said,
                                    .gap_upto = gap_upto,
                                    .in = &s->in,
                                    .out = &s->out,
                                    .err = &s->err,
                                    .ended = on_ended};
    rv = url_is_exec(wanted->url)
             ? sink_program_start(n->loop, &s->process, &program, why, size)
             : open_stream(s, wanted, &program, why, size);
    if (rv != 0) {
        release(s);
        return rv;
    }
    uv_read_start((uv_stream_t *)&s->out, on_alloc, on_answer);
    if (!s->shared) {
        uv_read_start((uv_stream_t *)&s->err, on_alloc, on_error_output);
    }
    *out = s;
    if (*lost > 0 && !strict) {
        send_gap(s, wanted, s->said);
    } else {
        pump(s);
    }
    return 0;
}
