/* The reader finds the file for the next txid by the files' names, and its
 * offset by a binary search. It then copies the events in chunks, file after
 * file, up to the end that the writer has shown. If the next events have
 * expired, it returns ERR_NOT_FOUND.
 *
 * A step is a group of events that covers several transactions at once, as
 * after a node has fetched a full copy. A client that is in the middle of that
 * range cannot apply the step, and gets a gap event instead. A file that is
 * missing between two others becomes a gap too. There are three modes:
 *
 * - By default, the output is server-sent events, with an optional table
 *   filter.
 * - A raw reader, for -publish, emits plain lines, and turns every step into a
 *   gap. It can be made to stop before a gap, which is then called a hole, so
 *   that another node can deliver those events instead.
 * - A strict reader is a raw reader that emits only row events
 *   (reader_strict.c). */
#include "node/changes/reader.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/path.h"
#include "base/probe.h"
#include "node/changes/event_log.h"
#include "node/changes/reader_strict.h"

#define CHUNK_BYTES ((size_t)96 << 10)
#define GAP "{\"op\":\"gap\""

static int open_file(const struct lines_reader *r, uint64_t first)
{
    char path[PATH_MAX];
    int n = snprintf(path, sizeof path, "%s/" EVENT_LOG_NAME, r->dir, first),
        fd;

    if (n <= 0 || n >= (int)sizeof path) {
        return -ENAMETOOLONG;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

/* ---- finding the file ---------------------------------------------------- */

/* Sets *with to the last file that begins at or before `txid`, and *behind to
 * the first file that begins after it. Each is 0 if there is no such file. */
static int find_files(const struct lines_reader *r, uint64_t txid,
                      uint64_t *with, uint64_t *behind)
{
    int rv = 0;

    *with = *behind = 0;
    for_each_entry (e, r->dir, &rv) {
        uint64_t first = event_log_file(e.name);
        struct stat st;
        if (first == 0 ||
            (fstatat(e.fd, e.name, &st, 0) == 0 && st.st_size == 0)) {
            continue;
        }
        if (first <= txid) {
            *with = first > *with ? first : *with;
        } else {
            *behind = *behind == 0 || first < *behind ? first : *behind;
        }
    }
    return rv == -ENOENT ? 0 : rv;
}

/* Returns true if the first line at `bytes` belongs to a step, which covers all
 * transactions after *since up to *place at once. */
static bool is_step(const char *bytes, size_t len, struct rows_place *place,
                    uint64_t *since)
{
    const char *end = memchr(bytes, '\n', len);
    struct rows_origin origin;

    if (end == NULL ||
        rows_json_place(bytes, (size_t)(end - bytes), place) != 0 ||
        rows_line_origin(bytes, (size_t)(end - bytes), &origin) != 0) {
        return false;
    }
    *since = origin.since;
    return origin.several;
}

/* Returns NULL and sets errno on failure. */
static const char *map_file(int fd, uint64_t size)
{
    void *bytes = mmap(NULL, size, PROT_READ, MAP_SHARED, fd, 0);

    return bytes == MAP_FAILED ? NULL : bytes;
}

static void unmap(const char *bytes, uint64_t size)
{
    munmap((void *)bytes, size);
}

/* Returns 0 if nothing lies between `after` and this file, or if its first line
 * covers that gap. Otherwise returns ERR_NOT_FOUND or -errno. Sets *place if it
 * reads that line. */
static int check_follows(const struct lines_reader *r, uint64_t first,
                         uint64_t after, struct rows_place *place)
{
    const char *bytes = NULL;
    struct stat st;
    uint64_t since;
    int fd, rv = ERR_NOT_FOUND;

    if (first <= after + 1) {
        return 0;
    }
    fd = open_file(r, first);
    if (fd < 0) {
        return probe_error(-fd);
    }
    if (fstat(fd, &st) != 0 ||
        (st.st_size > 0 &&
         (bytes = map_file(fd, (uint64_t)st.st_size)) == NULL)) {
        rv = -errno;
    }
    if (bytes != NULL) {
        if (is_step(bytes, (size_t)st.st_size, place, &since) &&
            since <= after) {
            rv = 0;
        }
        unmap(bytes, (uint64_t)st.st_size);
    }
    close(fd);
    return rv;
}

/* ---- events -------------------------------------------------------------- */

static void note_end(struct lines_reader *r, const char *bytes, size_t len)
{
    size_t keep;

    if (len > sizeof r->end) {
        bytes += len - sizeof r->end;
        len = sizeof r->end;
    }
    keep = r->end_len < sizeof r->end - len ? r->end_len : sizeof r->end - len;
    memmove(r->end, r->end + r->end_len - keep, keep);
    memcpy(r->end + keep, bytes, len);
    r->end_len = keep + len;
}

/* `upto` is the transaction that this event completes, or NULL. */
static void end_event(struct lines_reader *r, const struct rows_place *upto)
{
    char id[64] = "\n";

    if (upto != NULL) {
        snprintf(id, sizeof id, "id: %s:%" PRIu64 "\n\n", upto->history,
                 upto->txid);
    }
    buf_append(&r->out, id, strlen(id));
}

static void end_line(struct lines_reader *r)
{
    struct rows_place place;
    int rv = rows_json_place(r->end, r->end_len, &place);
    bool last = rv == 0 && place.row + 1 == place.rows;

    buf_append(&r->out, "\n", 1);
    if (last) {
        r->after = place.txid;
    }
    if (!r->raw) {
        end_event(r, last ? &place : NULL);
    }
    r->in_line = false;
    r->end_len = 0;
}

static void add_events(struct lines_reader *r, const char *bytes, size_t len)
{
    while (len > 0) {
        const char *end = memchr(bytes, '\n', len);
        size_t n = end == NULL ? len : (size_t)(end - bytes);
        if (!r->in_line) {
            buf_append(&r->out, "data: ", r->raw ? 0 : 6);
            r->in_line = true;
        }
        buf_append(&r->out, bytes, n);
        note_end(r, bytes, n);
        if (end != NULL) {
            end_line(r);
            n++;
        }
        bytes += n;
        len -= n;
    }
}

static int add_gap(struct lines_reader *r, const char *history, uint64_t txid,
                   const char *why)
{
    struct buf gap;
    int rv;

    buf_init(&gap, CHUNK_BYTES);
    rv = rows_json_gap(
        &(struct rows_source){.db = path_name(r->dir),
                              .history = history,
                              .txid = txid,
                              .rows = 1,
                              .time_ms = (int64_t)time(NULL) * 1000,
                              .several = true,
                              .since = r->after},
        why, &gap);
    if (rv == 0) {
        add_events(r, (char *)gap.data, gap.len);
    }
    buf_close(&gap);
    return rv;
}

/* ---- finding the offset -------------------------------------------------- */

/* A node that was offline has one step for many transactions. A client that got
 * an intermediate state from another node cannot apply that step, and receives
 * a gap instead. A raw reader always gets the gap, because it is unknown what
 * other nodes have sent to its receiver meanwhile. */
static bool becomes_gap(const struct lines_reader *r, const char *bytes,
                        size_t len, struct rows_place *place)
{
    uint64_t since;

    return is_step(bytes, len, place, &since) && (since < r->after || r->raw) &&
           strncmp(bytes, GAP, strlen(GAP)) != 0;
}

/* Every node has the initial gap, so it is not a hole. */
static bool stops_at(const struct lines_reader *r, const char *bytes,
                     size_t len, struct rows_place *place)
{
    uint64_t since;

    return r->raw && is_step(bytes, len, place, &since) &&
           place->txid > r->pass_upto &&
           !reader_is_initial_gap(bytes, len, place->txid);
}

static int pass_step(struct lines_reader *r, const char *bytes, uint64_t size)
{
    struct rows_place place;
    int rv;

    if (stops_at(r, bytes + r->at, size - r->at, &place)) {
        r->hole = place.txid;
        return 0;
    }
    if (!becomes_gap(r, bytes + r->at, size - r->at, &place)) {
        return 0;
    }
    rv = add_gap(r, place.history, place.txid,
                 "this node was away, and has one step for all of that");
    if (rv == 0) {
        r->at = event_log_find(bytes, size, place.txid);
    }
    return rv;
}

/* Handles a missing file between two others like a stored gap up to `txid`. */
static int pass_missing(struct lines_reader *r, const char *history,
                        uint64_t txid)
{
    if (r->raw && txid > r->pass_upto) {
        r->hole = r->missing = txid;
        return 0;
    }
    if (r->strict.on) {
        r->after = txid;
        return 0;
    }
    return add_gap(r, history, txid, "another program deleted an event file");
}

static int seek(struct lines_reader *r, uint64_t size)
{
    const char *bytes = size == 0 ? NULL : map_file(r->fd, size);
    int rv = 0;

    r->at = 0;
    if (bytes == NULL) {
        return size == 0 ? 0 : -errno;
    }
    if (r->first <= r->after) {
        r->at = event_log_find(bytes, size, r->after);
    }
    if (!r->anywhere && !r->strict.on) {
        rv = pass_step(r, bytes, size);
    }
    r->anywhere = false;
    unmap(bytes, size);
    return rv;
}

/* ---- reading ------------------------------------------------------------- */

static void close_file(struct lines_reader *r)
{
    if (r->fd >= 0) {
        close(r->fd);
        r->fd = -1;
    }
}

int lines_reader_open(struct lines_reader *r, const char *dir, uint64_t after)
{
    uint64_t with, behind;
    int rv;

    *r = (struct lines_reader){
        .fd = -1, .after = after, .pass_upto = UINT64_MAX};
    if (snprintf(r->dir, sizeof r->dir, "%s", dir) >= (int)sizeof r->dir) {
        return -ENAMETOOLONG;
    }
    buf_init(&r->out, 4 * CHUNK_BYTES);
    if (after == READ_OLDEST) {
        rv = find_files(r, 0, &with, &behind);
        r->after = behind == 0 ? 0 : behind - 1;
        r->anywhere = true;
        return rv;
    }
    rv = find_files(r, after + 1, &with, &behind);
    return rv != 0 || with != 0 || behind == 0
               ? rv
               : check_follows(r, behind, after, &(struct rows_place){0});
}

void lines_reader_close(struct lines_reader *r)
{
    close_file(r);
    buf_close(&r->out);
}

/* Opens the next file. Also returns 0 if there is no next file yet, or if
 * the reader stops at a hole. */
static int next_file(struct lines_reader *r)
{
    struct rows_place place = {0};
    uint64_t with, behind, next;
    int rv = find_files(r, r->fd < 0 ? r->after + 1 : r->first, &with, &behind);

    next = r->fd < 0 && with != 0 ? with : behind;
    if (rv != 0 || next == 0) {
        return rv;
    }
    rv = next == with ? 0 : check_follows(r, next, r->after, &place);
    /* -changes-keep would have deleted the earlier file `with` first. */
    if (rv == ERR_NOT_FOUND && with != 0 && place.txid != 0 && !r->in_line) {
        rv = pass_missing(r, place.history, next - 1);
    }
    if (rv != 0 || r->hole != 0) {
        return rv;
    }
    close_file(r);
    rv = open_file(r, next);
    if (rv < 0) {
        return rv == -ENOENT ? ERR_NOT_FOUND : rv;
    }
    r->fd = rv;
    r->first = next;
    r->checked = r->complete = 0;
    r->at = UINT64_MAX; /* seek() finds the offset. */
    return 0;
}

static int size_of(struct lines_reader *r, const struct lines_shown *shown,
                   uint64_t *size)
{
    /* fstat() would slow the writer, as base/untimed_stat.h explains. */
    off_t end = lseek(r->fd, 0, SEEK_END);

    if (end < 0) {
        return -errno;
    }
    if (r->first != shown->first && end > 0 && r->checked != (uint64_t)end) {
        const char *bytes = map_file(r->fd, (uint64_t)end);
        if (bytes == NULL) {
            return -errno;
        }
        r->checked = (uint64_t)end;
        r->complete =
            event_log_complete(bytes, r->checked, &(struct rows_place){0});
        unmap(bytes, r->checked);
    }
    *size = r->first == shown->first ? shown->size : r->complete;
    /* Reading a mapping beyond the end of a truncated file raises SIGBUS. */
    return *size <= (uint64_t)end ? 0 : ERR_NOT_FOUND;
}

/* Returns the end of the line at `at`, but looks at most one chunk ahead. Only
 * one chunk is read at a time, so searching a long line to its end for every
 * chunk would take quadratic time. */
static uint64_t end_of_some(const char *bytes, uint64_t at, uint64_t size)
{
    uint64_t len = size - at < CHUNK_BYTES ? size - at : CHUNK_BYTES;
    const char *end = memchr(bytes + at, '\n', len);

    return end == NULL ? at + len : (uint64_t)(end - bytes) + 1;
}

/* Skips the events that the table filter excludes, and emits only an id for
 * them. Sets *upto to the end of the wanted events that follow: about one
 * chunk, or the rest of the current line. */
static void choose(struct lines_reader *r, const char *bytes, uint64_t size,
                   uint64_t *upto)
{
    uint64_t at = r->in_line ? end_of_some(bytes, r->at, size) : r->at;
    struct rows_place passed = {0};
    bool becomes_crossing_gap = false;

    *upto = at;
    while (at < size && *upto - r->at < CHUNK_BYTES) {
        const char *end = memchr(bytes + at, '\n', size - at);
        uint64_t next = end == NULL ? size : (uint64_t)(end - bytes) + 1;
        struct rows_place place;
        if (!rows_line_wanted(r->tables, bytes + at, (size_t)(next - 1 - at))) {
            if (*upto > r->at) {
                break;
            }
            r->at = *upto = next;
            if (rows_json_place(bytes + at, (size_t)(next - 1 - at), &place) ==
                    0 &&
                place.row + 1 == place.rows) {
                r->after = place.txid;
                passed = place;
            }
        } else if (rows_line_crosses(r->tables, bytes + at,
                                     (size_t)(next - 1 - at))) {
            becomes_crossing_gap = *upto == r->at;
            *upto = becomes_crossing_gap ? next : *upto;
            break;
        } else {
            *upto = next;
        }
        at = next;
    }
    if (passed.txid != 0) {
        end_event(r, &passed);
    }
    if (becomes_crossing_gap) {
        add_events(r, ROWS_CROSSING_GAP, strlen(ROWS_CROSSING_GAP));
        r->at += strlen(ROWS_SCHEMA_OP);
    }
}

/* Sets *upto to the start of the next step, or to the end of a chunk. */
static int pass_steps(struct lines_reader *r, const char *bytes, uint64_t size,
                      uint64_t *upto)
{
    int rv = r->in_line ? 0 : pass_step(r, bytes, size);
    bool inside = r->in_line;
    struct rows_place place;

    for (*upto = r->at; *upto < size && *upto - r->at < CHUNK_BYTES;) {
        uint64_t since;
        /* pass_step has already decided about the event at r->at. */
        if (r->hole != 0 ||
            (!inside && (*upto > r->at || r->out.len > 0) &&
             is_step(bytes + *upto, size - *upto, &place, &since))) {
            break;
        }
        *upto = end_of_some(bytes, *upto, size);
        inside = false;
    }
    return rv;
}

static int find_wanted(struct lines_reader *r, uint64_t size, uint64_t *upto)
{
    const char *bytes = map_file(r->fd, size);
    int rv = 0;

    if (bytes == NULL) {
        return -errno;
    }
    if (r->raw) {
        rv = pass_steps(r, bytes, size, upto);
    } else {
        choose(r, bytes, size, upto);
    }
    unmap(bytes, size);
    return rv;
}

/* Reads the next chunk of the current file. */
static int read_some(struct lines_reader *r, uint64_t size)
{
    uint64_t upto = size;
    int rv = r->tables != NULL || r->raw ? find_wanted(r, size, &upto) : 0;
    char *chunk = rv == 0 ? malloc(CHUNK_BYTES) : NULL;
    uint64_t left = upto - r->at;
    ssize_t n;

    if (chunk == NULL) {
        return rv != 0 ? rv : -ENOMEM;
    }
    n = pread(r->fd, chunk, left < CHUNK_BYTES ? left : CHUNK_BYTES,
              (off_t)r->at);
    if (n > 0) {
        r->at += (uint64_t)n;
        add_events(r, chunk, (size_t)n);
    }
    free(chunk);
    return n < 0 ? -errno : r->out.err;
}

static int read_strict(struct lines_reader *r, uint64_t size)
{
    const char *bytes = map_file(r->fd, size);
    int rv;

    if (bytes == NULL) {
        return -errno;
    }
    rv = reader_strict_some(r, bytes, size);
    unmap(bytes, size);
    return rv;
}

int lines_reader_fill(struct lines_reader *r, const struct lines_shown *shown)
{
    uint64_t size = 0;
    int rv = 0;

    while (rv == 0 && r->out.len == 0 && r->hole == 0 &&
           shown->last > r->after) {
        if (r->fd >= 0) {
            rv = size_of(r, shown, &size);
        }
        if (rv == 0 && r->fd >= 0 && r->at == UINT64_MAX) {
            rv = seek(r, size);
        } else if (rv == 0 && r->fd >= 0 && r->at < size) {
            rv = r->strict.on ? read_strict(r, size) : read_some(r, size);
        } else if (rv == 0 && (r->fd < 0 || r->first < shown->first)) {
            uint64_t first = r->first;
            rv = next_file(r);
            if (rv == 0 && r->hole == 0 && (r->fd < 0 || r->first == first)) {
                rv = ERR_NOT_FOUND; /* A file of `shown` has been deleted. */
            }
        } else {
            break;
        }
    }
    return rv;
}
