/* A row belongs to the database with its uuid. A restored database has a new
 * uuid and begins at txid 0. It takes the unrestored row that has the name and
 * the checksum of its enrollment, and the row's offset continues the points. */
#include "node/archive/rows.h"

#include "base/invariant.h"
#include "node/archive/backlog.h"
#include "node/archive/state.h"

static bool has_content(const struct tracked *t)
{
    return t->began.ms != 0;
}

/* `marmot recover` changes the cluster id, but keeps the ids of the databases.
 */
static bool was_recovered(const struct archiver *a, const struct index *x)
{
    for_each_row (row, x) {
        if (row->state == ROW_CURRENT && tracked_find(a, &row->uuid) != NULL) {
            return true;
        }
    }
    return false;
}

bool rows_match_cluster(const struct archiver *a, const struct index *x)
{
    bool has_match = false;

    if (was_recovered(a, x)) {
        return true;
    }
    for_each_tracked (t, a) {
        const struct index_row *row = index_find_name(x, t->first_name);

        if (has_content(t) && row != NULL && row_is_recoverable(row)) {
            if (row->progress.checksum != t->first_checksum) {
                return false;
            }
            has_match = true;
        }
    }
    return has_match;
}

/* Makes the next file a full one, above all points so far. That is needed if
 * the database may never have had the newest archived state. */
static void break_chain(struct archive_progress *p)
{
    p->offset = p->point;
    p->after[0] = p->after[1] = 0;
}

static void inherit_recovered(const struct archiver *a, struct index *x,
                              struct index_row *row)
{
    const struct tracked *t = tracked_find(a, &row->uuid);
    struct archive_progress *p = &row->progress;

    if (row->state == ROW_CURRENT && t != NULL && progress_has_txid(p)) {
        const struct state *s = states_get(&t->states, progress_txid(p));

        if (s == NULL || s->checksum != (uint32_t)p->checksum) {
            break_chain(p);
            index_touch(x, row);
        }
    }
}

void rows_inherit(const struct archiver *a, struct index *x)
{
    const struct index_time end = {x->header.time_ms, x->header.time_ms};
    bool recovered = was_recovered(a, x);

    x->header.shards = 0; /* The logs are not comparable. */
    for_each_row (row, x) {
        if (recovered) {
            inherit_recovered(a, x, row);
        } else if (row_is_recoverable(row)) {
            row->state = ROW_UNRESTORED;
            row->stands_in = false;
            row->ended = (struct index_time){0};
            row->uuid = (struct uuid){{0}};
            index_touch(x, row);
        } else if (!row_has_ended(row)) {
            index_end_row(x, row, ROW_DROPPED, end);
        }
    }
}

static void bind_row(struct archiver *a, struct tracked *t,
                     struct index_row *row)
{
    ASSERT(t->row == NULL);
    ASSERT(row_is_recoverable(row) || row->state == ROW_UNRESTORED);
    row->state = ROW_CURRENT;
    row->stands_in = false;
    row->ended = (struct index_time){0};
    row->uuid = t->uuid;
    row->missing_ms = 0;
    index_touch(&a->indexer.table, row);
    t->row = row;
}

/* If the node has missed the enrollment, it can compare only the name. */
static void bind_restored(struct archiver *a, struct tracked *t,
                          struct index_row *row)
{
    if (t->first_name[0] == '\0' && a->restores_own) {
        break_chain(&row->progress);
        bind_row(a, t, row);
    } else if (t->first_checksum == row->progress.checksum) {
        row->progress.offset = row->progress.point - 1;
        bind_row(a, t, row);
    }
}

void rows_find(struct archiver *a, struct tracked *t)
{
    struct uuid cluster = groups_cluster(a->node->groups);
    uint64_t released = released_history_of(&cluster, &t->uuid);
    const char *name = t->first_name[0] != '\0' ? t->first_name : t->name;
    struct index_row *unrestored = NULL;

    for_each_row (row, &a->indexer.table) {
        if (row->state == ROW_CURRENT && uuid_equal(&row->uuid, &t->uuid)) {
            t->row = row;
            return;
        }
        if (row->history == released && row_is_recoverable(row) &&
            uuid_is_none(&row->uuid)) {
            bind_row(a, t, row);
            return;
        }
        if (row->state == ROW_UNRESTORED && strcmp(row->name, name) == 0) {
            unrestored = row;
        }
    }
    if (unrestored != NULL) {
        bind_restored(a, t, unrestored);
    }
}

void rows_renew(struct archiver *a)
{
    bool has_unbound = false;

    for_each_tracked (t, a) {
        t->row = NULL;
        t->peer_state = (struct archived_state){0};
    }
    for_each_row (row, &a->indexer.table) {
        struct tracked *t =
            row->state == ROW_CURRENT ? tracked_find(a, &row->uuid) : NULL;

        has_unbound |= row_is_recoverable(row) && uuid_is_none(&row->uuid);
        if (t != NULL) {
            t->row = row;
        }
    }
    for_each_tracked (t, a) {
        if (t->row == NULL && has_unbound && has_content(t)) {
            rows_find(a, t);
        }
        backlog_review(a, t);
        if (t->dropped.ms != 0 && t->row == NULL && t->upload == NULL &&
            !archiver_has_background(a, t)) {
            tracked_free(a, t);
        }
    }
}

bool rows_are_outdated(const struct archiver *a)
{
    for_each_row (row, &a->indexer.table) {
        const struct tracked *t = tracked_find(a, &row->uuid);
        struct file_access access = row->access;

        if (row->state == ROW_CURRENT &&
            (t == NULL || t->dropped.ms != 0 || t->stored != NULL ||
             permissions_apply(t, &access) ||
             strcmp(t->name, row->name) != 0)) {
            return true;
        }
    }
    return false;
}
