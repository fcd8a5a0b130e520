/* A plan is a full copy followed by the incremental files that lead to one
 * point (archive/plan.h). The sink is the caller's receiver of pages. A rebuild
 * has these steps:
 *
 * 1. Find the newest point that is not after the target. Fail if a lost file
 *    could have been closer to the target, or if the archive had fallen behind
 *    at the target's time.
 * 2. Make a plan for that point, and download its files in order. Each page
 *    goes to the sink as soon as it is decoded, before the file's CRC is known.
 * 3. After each file that Marmot wrote, compare the database's checksum with
 *    the one in the file's header. One hash per page keeps that checksum
 *    current.
 * 4. If a file is missing, corrupt or does not match, mark it as bad and return
 *    to step 2. If no plan reaches the point any more, fail and name the last
 *    point that can be reached. */
#include "archive/rebuild.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/buf.h"
#include "base/err.h"
#include "wire/ltx.h"
#include "wire/page.h"

#define INPUT_BYTES_MAX (16u << 20)
#define PAGE_ITEM_BYTES_MIN 11u
#define FILE_UNUSABLE 1 /* A callback returns it to stop the download. */

struct run {
    struct ltx_chain *chain;
    const struct rebuild_sink *sink;
    const struct ltx_file *file;
    struct ltx_reader reader;
    struct buf input; /* It holds an incomplete item between callbacks. */
    uint64_t done_bytes, all_bytes;
    struct rebuild_result result;
    uint64_t *hashes;  /* [result.pages] */
    const char *fault; /* Why result.skipped was unusable. */
    uint8_t image[PAGE_SIZE_MAX];
};

static int unusable(struct run *r, const char *fault)
{
    ltx_chain_key(r->chain, r->file, r->result.skipped);
    r->fault = fault;
    return FILE_UNUSABLE;
}

static int sink_failed(struct run *r, int rv)
{
    return rv == 0 ? 0
                   : storage_fail(r->chain->storage, rv,
                                  "cannot write the restored database: %s",
                                  err_str(rv));
}

/* ---- one file ------------------------------------------------------------ */

static int resize(struct run *r, uint32_t pages)
{
    uint32_t before = r->result.pages;
    uint64_t *hashes;

    for (; r->result.pages > pages; r->result.pages--) {
        r->result.checksum ^= r->hashes[r->result.pages - 1];
    }
    if (pages > before) {
        hashes = realloc(r->hashes, pages * sizeof *hashes);
        if (hashes == NULL) {
            return -ENOMEM;
        }
        memset(hashes + before, 0, (pages - before) * sizeof *hashes);
        r->hashes = hashes;
        r->result.pages = pages;
    }
    return 0;
}

/* The header is not verified yet, so the file's size must bound the growth. */
static int take_header(struct run *r)
{
    const struct ltx_header *h = &r->reader.header;
    bool full = h->first == 1;
    uint64_t pages_max =
        (full ? 0 : r->result.pages) + r->file->bytes / PAGE_ITEM_BYTES_MIN;
    int rv;

    if (h->first != r->file->first || h->last != r->file->last ||
        h->pages > pages_max ||
        (!full && h->page_size != r->result.page_size)) {
        return unusable(r, "is corrupt or truncated");
    }
    r->result.page_size = h->page_size;
    rv = resize(r, h->pages);
    if (rv == 0 && r->sink->begin != NULL) {
        rv = r->sink->begin(r->sink->arg, h);
    }
    return sink_failed(r, rv);
}

static int take_page(struct run *r)
{
    uint32_t number = r->reader.number;
    uint64_t hash = page_hash(number, r->image, r->result.page_size);

    r->result.checksum ^= r->hashes[number - 1] ^ hash;
    r->hashes[number - 1] = hash;
    return r->sink->page == NULL
               ? 0
               : sink_failed(r, r->sink->page(r->sink->arg, number, r->image));
}

static int on_bytes(void *arg, const uint8_t *bytes, size_t len)
{
    struct run *r = arg;
    size_t at = 0;
    int rv = sink_failed(r, buf_append(&r->input, bytes, len));

    while (rv == 0) {
        size_t used = 0;
        int item = ltx_read(&r->reader, r->input.data + at, r->input.len - at,
                            r->image, &used);
        at += used;
        if (item == ERR_SHORT) {
            buf_consume(&r->input, at);
            break;
        }
        if (item < 0) {
            rv = unusable(r, item == ERR_VERSION ? "has an unknown format"
                                                 : "is corrupt");
        } else if (item == LTX_HEADER) {
            rv = take_header(r);
        } else if (item == LTX_PAGE) {
            rv = take_page(r);
        }
    }
    r->done_bytes += len;
    if (r->sink->progress != NULL) {
        r->sink->progress(r->sink->arg, r->done_bytes, r->all_bytes);
    }
    return rv;
}

static int apply_file(struct run *r, struct ltx_file *f)
{
    const struct ltx_header *h = &r->reader.header;
    char key[STORAGE_KEY_BYTES];
    int rv;

    r->file = f;
    r->reader = (struct ltx_reader){0};
    buf_reset(&r->input);
    ltx_chain_key(r->chain, f, key);
    rv = storage_get(r->chain->storage, key, 0, on_bytes, r);
    if (rv == ERR_NOT_FOUND) {
        rv = unusable(r, "is missing");
    } else if (rv == 0 && r->reader.at != LTX_AT_END) {
        rv = unusable(r, "is truncated");
    } else if (rv == 0 && r->chain->is_ours && h->node != r->result.checksum) {
        rv = unusable(r, "does not produce the checksum that it records");
    } else if (rv == 0 && f->last == r->chain->end.point &&
               h->node != r->chain->end.checksum) {
        rv = unusable(r, "is not the file that the index records");
    }
    f->bad = rv == FILE_UNUSABLE;
    if (rv == 0) {
        ltx_file_take_header(f, h);
        r->result.time_ms = h->time_ms;
        r->result.txid = ltx_chain_txid(r->chain, f);
    }
    return rv;
}

/* A lost cluster's last upload can arrive after its successor has begun. The
 * successor's file then does not fit, but the fault is the earlier file's. */
static void blame_stray(struct run *r, struct ltx_file *before,
                        struct ltx_file *f)
{
    const struct ltx_header *h = &r->reader.header;

    if (r->reader.at == LTX_AT_END && h->writer != before->writer &&
        h->offset > before->offset && before->last > h->offset + 1) {
        r->file = before;
        before->bad = true;
        f->bad = false;
        (void)unusable(r, "is from a cluster that had been replaced");
    }
}

static int apply_steps(struct run *r, const size_t *steps, size_t count)
{
    struct ltx_file *files = r->chain->files;
    int rv = resize(r, 0);

    r->done_bytes = r->all_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        r->all_bytes += files[steps[i]].bytes;
    }
    for (size_t i = 0; rv == 0 && i < count; i++) {
        rv = apply_file(r, &files[steps[i]]);
        if (rv == FILE_UNUSABLE && i > 0) {
            blame_stray(r, &files[steps[i - 1]], &files[steps[i]]);
        }
    }
    r->result.files = count;
    return rv;
}

/* ---- the target ---------------------------------------------------------- */

/* NOLINTBEGIN(clang-analyzer-core.NullDereference): `f` is one of c->files */
static const char *describe(struct ltx_chain *c, struct ltx_file *f, char *out,
                            size_t size)
{
    char when[TIMESTAMP_BYTES] = "an unknown time";

    if (ltx_chain_read_time(c, f) == 0 && f->time_ms >= 0) {
        timestamp_local(f->time_ms, when);
    }
    snprintf(out, size, "%s (txid %" PRIu64 ")", when, ltx_chain_txid(c, f));
    return out;
}
/* NOLINTEND(clang-analyzer-core.NullDereference) */

static int outside(struct ltx_chain *c, bool before)
{
    size_t begin = 0, end;
    char point[128];

    if (!plan_next_range(c->files, c->count, &begin, &end)) {
        return storage_fail(c->storage, ERR_NOT_FOUND,
                            "%s/%s has no usable full copy of a database",
                            c->storage->url, c->directory);
    }
    describe(c, &c->files[before ? begin : c->count - 1], point, sizeof point);
    return storage_fail(c->storage, ERR_NOT_FOUND,
                        "the archive %s at %s. `marmot history` lists what can "
                        "be restored",
                        before ? "begins later," : "ends earlier,", point);
}

/* Sets *exact if no lost file could be closer to the target than *found. */
static int find_point(struct run *r, const struct rebuild_target *t,
                      struct ltx_file **found, bool *exact)
{
    struct ltx_chain *c = r->chain;
    struct ltx_file *f = c->count == 0 ? NULL : &c->files[c->count - 1];
    int rv = 0;

    *exact = true;
    if (f != NULL && t->kind == REBUILD_TIME) {
        struct ltx_file *other;
        rv = ltx_chain_find_time(c, t->time_ms, &f, &other);
        r->result.time_is_uncertain = other != NULL;
        r->result.other_txid = other != NULL ? ltx_chain_txid(c, other) : 0;
        *exact = f != NULL && f->time_ms == t->time_ms;
    } else if (f != NULL && t->kind == REBUILD_TXID) {
        uint64_t point = c->offset + t->txid + c->is_ours;

        if (point > f->last) {
            return outside(c, false);
        }
        while (f != NULL && f->last > point) {
            f = f == c->files || f[-1].last <= c->offset ? NULL : f - 1;
        }
        *exact = f != NULL && f->last == point;
    }
    *found = f;
    return rv == 0 && f == NULL ? outside(c, true) : rv;
}

static int fail_unreachable(struct run *r, struct ltx_file *last)
{
    struct ltx_chain *c = r->chain;
    char cause[STORAGE_WHY_BYTES], point[128], flag[128], when[TIMESTAMP_BYTES];

    if (r->fault != NULL) {
        snprintf(cause, sizeof cause, "%s/%s %s", c->storage->url,
                 r->result.skipped, r->fault);
    } else {
        snprintf(cause, sizeof cause, "a file in %s/%s is missing or corrupt",
                 c->storage->url, c->directory);
    }
    if (last == NULL) {
        return storage_fail(c->storage, ERR_CORRUPT,
                            "%s, and no earlier point can be reached. `marmot "
                            "history` lists what can be restored",
                            cause);
    }
    describe(c, last, point, sizeof point);
    if (last->last > c->offset) {
        snprintf(flag, sizeof flag, "-txid %" PRIu64, ltx_chain_txid(c, last));
    } else {
        snprintf(flag, sizeof flag, "-at %s",
                 timestamp_utc(last->time_ms, when));
    }
    return storage_fail(c->storage, ERR_CORRUPT,
                        "%s, and no other file replaces it. The last point "
                        "that can be reached is %s: restore it with %s",
                        cause, point, flag);
}

/* What follows a state. */
struct sequel {
    int64_t due_ms;  /* The state is too old after this time; or 0. */
    int64_t next_ms; /* The next state has this time; or 0. */
    bool skips_file; /* A state in between has been lost. */
};

/* If `state` is NULL, the sequel is the first state of the chain. */
static int find_sequel(struct ltx_chain *c, struct ltx_file *state,
                       struct sequel *out)
{
    struct ltx_file *next = state != NULL ? state : c->files;
    const struct ltx_file *end = c->files + c->count;
    uint64_t point = state != NULL ? state->last : 0;
    int rv = 0;

    while (next < end && next->last == point) {
        next++;
    }
    if (next == end && c->end.missing_ms != 0) {
        out->due_ms =
            c->end.missing_ms + ltx_chain_tolerance_ms(c->end.every_ms);
        out->next_ms = c->end.next_ms;
    }
    for (struct ltx_file *f = next; rv == 0 && f < end && f->last == next->last;
         f++) {
        rv = ltx_chain_read_time(c, f);
        out->skips_file |= f->step != 0 && f->last - f->step > point;
        if (!f->bad && (out->due_ms == 0 || f->due_ms < out->due_ms)) {
            out->due_ms = f->due_ms;
            out->next_ms = f->time_ms;
        }
    }
    return rv;
}

int rebuild_find_period(struct ltx_chain *c, int64_t time_ms,
                        struct rebuild_period *out)
{
    struct ltx_file *state = NULL, *other;
    struct sequel sequel = {0};
    int rv = 0;

    if (c->count > 0) {
        rv = ltx_chain_find_time(c, time_ms, &state, &other);
        rv = rv == 0 ? find_sequel(c, state, &sequel) : rv;
    }
    *out = (struct rebuild_period){
        .state_ms = state != NULL ? state->time_ms : 0,
        .outdated_ms =
            sequel.due_ms != 0
                ? sequel.due_ms - ltx_chain_tolerance_ms(c->end.every_ms)
                : INT64_MAX,
        .next_ms = sequel.next_ms};
    return rv;
}

static int check_coverage(struct run *r, struct ltx_file *f, int64_t time_ms)
{
    char before[TIMESTAMP_BYTES], after[TIMESTAMP_BYTES];
    struct sequel sequel = {0};
    int rv = find_sequel(r->chain, f, &sequel);
    bool has_next = sequel.next_ms > 0;

    if (rv == 0 && sequel.skips_file) {
        return fail_unreachable(r, f);
    }
    if (rv != 0 || sequel.due_ms == 0 || time_ms <= sequel.due_ms) {
        return rv;
    }
    return storage_fail(
        r->chain->storage, ERR_MISMATCH,
        "the archive has no state near that time, because it had fallen "
        "behind. "
        "For the state before, which lacks commits, use -at %s%s%s",
        timestamp_utc(f->time_ms, before),
        has_next
            ? ". For the next state, which may have later commits, use -at "
            : "",
        has_next ? timestamp_utc(sequel.next_ms, after) : "");
}

static int run_plans(struct run *r, const struct rebuild_target *target,
                     size_t *steps)
{
    struct ltx_chain *c = r->chain;
    struct ltx_file *point = NULL;
    bool exact, gap;
    int rv = find_point(r, target, &point, &exact);

    if (rv == 0 && point != NULL && target->kind == REBUILD_TIME && !exact &&
        !r->result.time_is_uncertain) {
        rv = check_coverage(r, point, target->time_ms);
    }
    if (rv != 0 || point == NULL) {
        return rv;
    }
    gap = !exact && plan_gap_after(c->files, c->count, point->last);
    do {
        size_t count = plan_steps(c->files, c->count, point->last, steps);
        struct ltx_file *last = count == 0 ? NULL : &c->files[steps[count - 1]];
        if (gap || last == NULL || last->last != point->last) {
            return fail_unreachable(r, last);
        }
        rv = apply_steps(r, steps, count);
    } while (rv == FILE_UNUSABLE);
    return rv;
}

int rebuild(struct ltx_chain *c, const struct rebuild_target *target,
            const struct rebuild_sink *sink, struct rebuild_result *out)
{
    struct run *r = calloc(1, sizeof *r);
    size_t *steps = calloc(c->count + 1, sizeof *steps);
    int rv;

    if (r == NULL || steps == NULL) {
        rv = storage_fail(c->storage, -ENOMEM, "out of memory");
    } else {
        r->chain = c;
        r->sink = sink;
        buf_init(&r->input, INPUT_BYTES_MAX);
        rv = run_plans(r, target, steps);
        if (rv == 0) {
            *out = r->result;
        }
        buf_close(&r->input);
        free(r->hashes);
    }
    free(steps);
    free(r);
    return rv;
}
