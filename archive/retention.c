/* The retention window is the period from `before_ms` to the present, in which
 * every archived state must remain restorable. A row has expired if it ended
 * before the window and no recovery uses it. A run reads the newest record of
 * every timeline, because timelines share the histories from before their fork.
 * It then deletes:
 *
 * 1. The histories of expired rows, unless some timeline still needs them.
 * 2. In the other histories, the files that precede the newest full copy from
 *    before the window, unless another timeline needs the history.
 * 3. The timelines that the operator rejected before the window.
 * 4. The expired histories of archive/released/.
 *
 * After a failed write (`needs_space`), the run also deletes strays, which are
 * files that an earlier cluster uploaded but never recorded, and the records
 * before the present base. */
#include "archive/retention.h"

#include <sys/param.h>

#include "archive/prune.h"
#include "archive/released/adoption.h"

static bool has_expired(const struct index_row *row, int64_t before_ms)
{
    return row_has_ended(row) && !row->stands_in && row->ended.ms < before_ms;
}

/* After marmot rename, a -db-path may still use the former name. */
static bool is_obsolete(const struct index *x, const struct index_row *row,
                        int64_t before_ms)
{
    if (!has_expired(row, before_ms)) {
        return false;
    }
    for (size_t i = 0; row->state == ROW_RENAMED && i < x->count; i++) {
        const struct index_row *other = &x->rows[i];

        if (other->database == row->database && !row_has_ended(other) &&
            strcmp(other->file, row->file) == 0) {
            return strcmp(other->name, row->name) == 0;
        }
    }
    return true;
}

/* If the window has moved back, a clock or -archive-keep has changed. */
static bool needs_pruning(const struct index *x, const struct index_row *row,
                          int64_t before_ms)
{
    int64_t refreshed_ms = row->progress.refreshed_ms;

    return row->state != ROW_RENAMED && refreshed_ms != 0 &&
           (refreshed_ms >= x->header.expired_ms ||
            before_ms < x->header.expired_ms);
}

/* Returns true if an unrecorded full file may be older than the window. */
static bool is_stalled(const struct index_row *row, const struct retention *r)
{
    return r->needs_space && r->writer != 0 && row->state == ROW_CURRENT &&
           row->missing_ms != 0 && row->missing_ms <= r->before_ms;
}

/* Returns true if an earlier cluster's unrecorded files may have expired. */
static bool may_have_strays(const struct index *x, const struct index_row *row,
                            const struct retention *r)
{
    return r->needs_space && row->state != ROW_RENAMED &&
           row->timeline == x->header.timeline &&
           row->progress.writer != r->writer &&
           MAX(row->progress.time_ms, x->header.began_ms) <= r->before_ms;
}

static bool rejected_have_expired(const struct index *x, int64_t before_ms)
{
    return x->header.n_rejected > 0 && x->header.chosen_ms < before_ms;
}

static bool released_may_expire(const struct index *x, int64_t before_ms)
{
    return !uuid_is_none(&x->header.released_cluster) &&
           x->header.began_ms < before_ms;
}

bool retention_has_work(const struct index *x, const struct retention *r)
{
    int64_t before_ms = r->before_ms;

    for_each_row (row, x) {
        if (is_obsolete(x, row, before_ms) || is_stalled(row, r) ||
            may_have_strays(x, row, r) || needs_pruning(x, row, before_ms)) {
            return true;
        }
    }
    return rejected_have_expired(x, before_ms) ||
           released_may_expire(x, before_ms);
}

/* ---- deleting ------------------------------------------------------------ */

struct sweep {
    struct storage *storage;
    const struct index *own;
    struct retention *retention;
    struct timelines all;
};

static bool is_discarded(const struct sweep *w, const struct index *x)
{
    return x->header.timeline != w->own->header.timeline &&
           rejected_have_expired(w->own, w->retention->before_ms) &&
           timeline_rejects(&w->own->header, &x->header);
}

/* Timelines share the histories from before their fork, so all of them count.
 */
static bool is_needed(const struct sweep *w, uint64_t history, uint64_t except)
{
    for (size_t i = 0; i < w->all.count; i++) {
        const struct index *x = &w->all.list[i];
        const struct index_row *row =
            x->header.timeline == except || is_discarded(w, x)
                ? NULL
                : index_find_history(x, history);

        if (row != NULL && !has_expired(row, w->retention->before_ms)) {
            return true;
        }
    }
    return false;
}

static int delete_history(const struct sweep *w, const struct index_row *row)
{
    struct ltx_chain c;

    if (row->state == ROW_RENAMED || row->timeline == 0 ||
        is_needed(w, row->history, 0)) {
        return 0;
    }
    index_chain_init(w->storage, row, &c);
    return prune_all(&c, &w->retention->deleted);
}

/* After another writer's record, the unrecorded files may be that writer's. */
static bool has_newest_record(const struct sweep *w)
{
    for (size_t i = 0; i < w->all.count; i++) {
        if (w->all.list[i].header.checksum == w->own->header.checksum) {
            return true;
        }
    }
    return false;
}

/* If the recorded files are gone, an unrecorded copy is the only one. */
static int sweep_strays(const struct sweep *w, const struct index_row *row)
{
    struct retention *r = w->retention;
    enum ltx_presence presence = LTX_PRESENT;
    struct ltx_chain c;
    int rv = 0;

    if (!may_have_strays(w->own, row, r) || !has_newest_record(w)) {
        return 0;
    }
    index_chain_init(w->storage, row, &c);
    if (row->progress.point != 0) {
        rv = ltx_chain_find_file(&c, index_newest_file(row), &presence);
    }
    return rv == 0 && presence != LTX_MISSING
               ? prune_strays(&c, r->writer, r->before_ms, &r->deleted)
               : rv;
}

static int sweep_row(const struct sweep *w, const struct index_row *row)
{
    struct retention *r = w->retention;
    bool stalled = is_stalled(row, r) && has_newest_record(w);
    struct ltx_chain c;

    if (has_expired(row, r->before_ms)) {
        return delete_history(w, row);
    }
    if (!(stalled || needs_pruning(w->own, row, r->before_ms)) ||
        is_needed(w, row->history, w->own->header.timeline)) {
        return 0;
    }
    index_chain_init(w->storage, row, &c);
    return stalled ? prune_replaced(&c, r->writer, r->before_ms, &r->deleted)
                   : prune_expired(&c, r->before_ms, &r->deleted);
}

static int delete_timeline(const struct sweep *w, const struct index *x)
{
    int rv = 0;

    for (size_t i = 0; rv == 0 && i < x->count; i++) {
        rv = delete_history(w, &x->rows[i]);
    }
    return rv == 0 ? timeline_delete(w->storage, x->header.timeline) : rv;
}

static bool is_released_needed(void *arg, uint64_t history)
{
    return is_needed(arg, history, 0);
}

int retention_run(struct storage *s, const struct index *x, struct retention *r)
{
    struct timeline_io io = {.storage = s};
    struct sweep w = {.storage = s, .own = x, .retention = r};
    int rv = timelines_load(&io, &w.all);

    r->number = x->header.number;
    for (size_t i = 0; rv == 0 && i < x->count; i++) {
        rv = sweep_row(&w, &x->rows[i]);
        rv = rv == 0 ? sweep_strays(&w, &x->rows[i]) : rv;
    }
    for (size_t i = 0; rv == 0 && i < w.all.count; i++) {
        if (is_discarded(&w, &w.all.list[i])) {
            rv = delete_timeline(&w, &w.all.list[i]);
        }
    }
    if (rv == 0 && released_may_expire(x, r->before_ms)) {
        struct released_expiry e = {.index = x,
                                    .before_ms = r->before_ms,
                                    .is_needed = is_released_needed,
                                    .arg = &w};

        rv = released_expire(s, &e);
        r->deleted += e.deleted;
        r->released_is_gone = e.remaining == 0;
    }
    if (rv == 0 && r->needs_space) {
        rv = timeline_trim(s, x->header.timeline, x->header.base);
    }
    timelines_close(&w.all);
    timeline_io_close(&io);
    return rv;
}

void retention_forget(struct index *x, const struct retention *r)
{
    struct index_header *h = &x->header;
    size_t kept = 0;

    for_each_row (row, x) {
        if (row->record <= r->number && is_obsolete(x, row, r->before_ms)) {
            h->forgotten_ms = MAX(h->forgotten_ms, row->ended.ms);
            h->base = 0;
        } else {
            x->rows[kept++] = *row;
        }
    }
    x->count = kept;
    h->expired_ms = r->before_ms;
    if (rejected_have_expired(x, r->before_ms)) {
        h->n_rejected = 0;
    }
    if (r->released_is_gone) {
        h->released_cluster = (struct uuid){{0}};
        h->forgotten_ms = MAX(h->forgotten_ms, h->began_ms);
    }
}
