/* Returns the node's tickets (node/hosting/files_barrier.h) for one directory.
 *
 * Each lane has at most one ticket in progress:
 *
 *   none --a scan after its arrival--> queued --its changes are stored--> none
 *     ^                                  |
 *     +--------a file has changed--------+
 *
 * That scan queues every closed file, so the ticket covers the changes that
 * were queued by then. */
#include <sys/param.h>

#include "base/invariant.h"
#include "hosting/mirror/state.h"

/* If a step takes longer, the cluster is the cause, and not a file. */
#define STEP_COST_MS_MAX 50

void tickets_begin_step(struct mirror *m)
{
    struct tickets *t = &m->tickets;

    t->is_idle = false;
    if (t->store_ms != 0) {
        t->step_ms = MIN(m->now_ms - t->store_ms, STEP_COST_MS_MAX);
        t->store_ms = 0;
    }
}

/* The duration of the previous step stands for that of this one. */
void tickets_charge(struct mirror *m, const struct upload *u)
{
    struct tickets *t = &m->tickets;

    t->store_ms = m->now_ms;
    if (t->lanes[LANE_LARGE].stored != t->newest &&
        upload_is_awaited(m, &u->row)) {
        heat_charge(&m->watcher.heat, u->row.path, u->entry.size,
                    MAX(t->step_ms, 1));
    }
}

bool tickets_need_scan(const struct mirror *m)
{
    const struct tickets *t = &m->tickets;

    for (int i = 0; i < FILES_LANES; i++) {
        if (t->lanes[i].stored != t->newest && t->lanes[i].scan_ms == 0) {
            return true;
        }
    }
    return false;
}

void tickets_note_scan(struct mirror *m)
{
    struct tickets *t = &m->tickets;

    for (int i = 0; i < FILES_LANES; i++) {
        if (t->lanes[i].stored != t->newest && t->lanes[i].scan_ms == 0) {
            t->lanes[i].queued = t->newest;
            t->lanes[i].scan_ms = m->now_ms;
        }
    }
}

bool tickets_have_scanned(const struct mirror *m)
{
    return m->tickets.lanes[LANE_SMALL].scan_ms == m->now_ms ||
           m->tickets.lanes[LANE_LARGE].scan_ms == m->now_ms;
}

void tickets_rescan(struct mirror *m)
{
    m->tickets.is_idle = false;
    for (int i = 0; i < FILES_LANES; i++) {
        m->tickets.lanes[i].scan_ms = 0;
    }
}

static bool is_stored(void *mirror, const char *path)
{
    struct mirror *m = mirror;
    const struct hint *hint = watcher_find(&m->watcher, path);
    struct index_row row;

    return (hint == NULL || (hint->resting && !hint->closed)) &&
           (!index_get(&m->index, path, &row) || row.state == INDEX_STORED) &&
           !m->failure.set;
}

void tickets_note_progress(struct mirror *m)
{
    struct tickets *t = &m->tickets;
    int64_t awaited_ms[FILES_LANES];

    ASSERT(m->stage == STAGE_RUNNING || m->stage == STAGE_STOPPING);
    awaited_ms[LANE_LARGE] = upload_awaited_ms(m, LANE_LARGE);
    awaited_ms[LANE_SMALL] = awaited_ms[LANE_LARGE] == INT64_MAX
                                 ? INT64_MAX
                                 : upload_awaited_ms(m, LANE_SMALL);
    heat_note_stored(&m->watcher.heat, is_stored, m);
    if (!sql_end(&m->index.sql)) {
        return;
    }
    t->is_idle = awaited_ms[LANE_LARGE] == INT64_MAX;
    for (int i = 0; i < FILES_LANES; i++) {
        if (t->lanes[i].scan_ms != 0 && t->lanes[i].scan_ms < awaited_ms[i]) {
            t->lanes[i].stored = t->lanes[i].queued;
            t->lanes[i].scan_ms = 0;
        }
    }
}

bool mirror_is_idle(const struct mirror *m, int64_t now_ms)
{
    return m->tickets.is_idle && m->watcher.error == 0 && m->tree.fd >= 0 &&
           !watcher_has_selected(&m->watcher, now_ms, WATCHER_AWAITED);
}

bool mirror_lacks_exempt_file(const struct mirror *m)
{
    return heat_has_unstored(&m->watcher.heat);
}

/* A database in the directory causes events at each commit, which must not cost
 * a step. */
static bool has_nothing_to_store(struct mirror *m, int64_t now_ms)
{
    watcher_read(&m->watcher, now_ms);
    return mirror_is_idle(m, now_ms) && tree_is_at_path(&m->tree);
}

bool mirror_take_ticket(struct mirror *m, uint64_t ticket, int64_t now_ms)
{
    struct tickets *t = &m->tickets;

    t->newest = ticket;
    if (ticket != 0 && !has_nothing_to_store(m, now_ms)) {
        return false;
    }
    for (int i = 0; i < FILES_LANES; i++) {
        t->lanes[i] = (struct ticket_lane){.stored = ticket};
    }
    return true;
}

uint64_t mirror_stored_ticket(const struct mirror *m, enum files_lane lane)
{
    return m->tickets.lanes[lane].stored;
}
