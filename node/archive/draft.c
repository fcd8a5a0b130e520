/* A draft is the next record of the index before it is stored (archiver.c
 * defines the terms). It begins as a copy of the table, and is then corrected:
 *
 * 1. Begin a new timeline if the standing requires one. Otherwise remove the
 *    rows that the last sweep has made obsolete.
 * 2. Add the files that this node has uploaded, and note which rows have lacked
 *    commits for too long.
 * 3. Compare the rows with the catalog, and record drops, renames and new
 *    databases. If the catalog is older than the table, or a database is moving
 *    between shards, skip this step and mark the draft as partial.
 * 4. Give a new history to each database whose present one belongs to another
 *    timeline.
 * 5. Release the ended rows that no longer stand in for a successor without
 *    files, and record how far the node has applied each log.
 *
 * No event needs to be queued: whatever one record misses, the next comparison
 * finds, on any node. */
#include "node/archive/draft.h"

#include <stdio.h>
#include <sys/param.h>

#include "archive/timestamp.h"
#include "base/bytes.h"
#include "base/invariant.h"
#include "node/archive/state.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/directory/unconnected.h"

struct draft {
    struct archiver *archiver;
    struct index *index;
    int64_t now_ms;
    struct draft_result result;
};

uint64_t draft_random_id(void)
{
    struct uuid random = {{0}};

    (void)uuid_random(&random); /* The node has checked it at its start. */
    return MAX(get_le64(random.b), 1);
}

/* Replaces the unknown bounds of an event: it happened by now, and not before
 * the archive was last complete. */
static struct index_time bounds_of(const struct draft *d, struct index_time t)
{
    int64_t complete_ms = d->archiver->indexer.bookmark.complete_ms;

    t.ms = t.ms != 0 ? t.ms : d->now_ms;
    if (t.earliest_ms == 0) {
        t.earliest_ms = complete_ms != 0 ? MIN(complete_ms, t.ms) : t.ms;
    }
    return t;
}

/* Records since when the row lacks commits, if that is before `before_ms`. */
static void note_missing(const struct draft *d, const struct tracked *t,
                         struct index_row *row, int64_t before_ms)
{
    int64_t since_ms = t != NULL && row_lacks(row, t->txid)
                           ? tracked_since(d->archiver, t, row)
                           : INT64_MAX;

    if (row->missing_ms == 0 && since_ms < before_ms) {
        row->missing_ms = since_ms;
        index_touch(d->index, row);
    }
}

/* ---- files --------------------------------------------------------------- */

/* Adds this node's uploads, unless a peer's record is as far already. */
static void add_file(struct draft *d, struct index_row *row)
{
    const struct tracked *t = tracked_find(d->archiver, &row->uuid);
    bool may_add = t != NULL && row->timeline == d->index->header.timeline;

    if (may_add && t->stored != NULL &&
        schedule_is_further(&t->stored->row, row) &&
        !files_order_holds(d->archiver, t)) {
        schedule_advance(&row->progress, &t->stored->row.progress);
        row->missing_ms = 0;
        index_touch(d->index, row);
        d->result.has_changes = true;
    }
    if (may_add && schedule_add_major(row, &t->major)) {
        index_touch(d->index, row);
        d->result.has_changes = true;
    }
    note_missing(d, t, row,
                 d->now_ms - ltx_chain_tolerance_ms(d->index->header.every_ms));
}

static void begin_history(const struct draft *d, struct index_row *row)
{
    memcpy(row->directory, row->name, sizeof row->directory);
    row->history = draft_random_id();
    row->timeline = d->index->header.timeline;
    row->progress = (struct archive_progress){
        .writer = index_writer_of(&d->index->header.cluster)};
}

/* Ends the row, and returns a new one that continues it. */
static struct index_row *split(struct draft *d, struct index_row *row,
                               enum row_state state, struct index_time when)
{
    struct index_row next = *row;

    ASSERT(row->state == ROW_CURRENT);
    ASSERT(state == ROW_RENAMED || state == ROW_SUPERSEDED);
    index_end_row(d->index, row, state, when);
    row->stands_in = state == ROW_SUPERSEDED;
    next.began = row->ended;
    return index_add(d->index, &next);
}

/* Continues the database in a new history, because another timeline may add
 * files to the present one. */
static void leave_shared_history(struct draft *d, struct index_row *row)
{
    ASSERT(row->timeline != d->index->header.timeline);
    note_missing(d, tracked_find(d->archiver, &row->uuid), row, INT64_MAX);
    begin_history(d, split(d, row, ROW_SUPERSEDED,
                           (struct index_time){d->now_ms, d->now_ms}));
    d->result.has_changes |= d->archiver->indexer.standing == STANDING_OWNER;
}

/* Returns true while a recovery still needs an ended row, because the row that
 * has taken its name or its database has no file yet. */
static bool must_stand_in(const struct index *x, const struct index_row *old)
{
    bool has_successor = false;

    for_each_row (row, x) {
        bool has_name = strcmp(row->name, old->name) == 0;

        if (row != old && has_name && row_is_recoverable(row) &&
            (!row_has_ended(row) || row > old)) {
            return false;
        }
        has_successor |= !row_has_ended(row) && row->progress.point == 0 &&
                         (has_name || row->database == old->database);
    }
    return has_successor && old->progress.point != 0;
}

/* ---- the catalog --------------------------------------------------------- */

static enum db_whereabouts locate(const struct draft *d,
                                  const struct uuid *uuid,
                                  struct shard_match *out)
{
    const struct tracked *t = tracked_find(d->archiver, uuid);

    return t != NULL && t->dropped.ms != 0
               ? DB_DROPPED
               : db_group_locate(d->archiver->node, uuid, out);
}

/* Returns true if the catalog is at least as new as the table, and locates all
 * databases. With one rename left out, two rows could get the same name. */
static bool catalog_is_settled(const struct draft *d)
{
    struct shard_match at;

    if (!tracked_have_reached(d->archiver, &d->index->header)) {
        return false;
    }
    for_each_row (row, d->index) {
        if (row->state == ROW_CURRENT &&
            locate(d, &row->uuid, &at) == DB_MOVING) {
            return false;
        }
    }
    return true;
}

/* Records the path that `marmot connect` has connected. Hosts may use different
 * paths and must not keep overwriting each other, so a difference alone causes
 * a record only once in each process. */
static void note_connection(struct draft *d, const struct database *db,
                            struct index_row *row)
{
    const struct indexer *k = &d->archiver->indexer;
    const char *file = location_of(d->archiver->node, db);
    char *recorded = file != NULL ? d->index->header.connected : row->connected;
    size_t len =
        file != NULL ? (size_t)(file - 1 - db->path) : strlen(db->path);

    if (len >= INDEX_CONNECTED_BYTES ||
        (strncmp(recorded, db->path, len) == 0 && recorded[len] == '\0')) {
        return;
    }
    d->result.has_changes |= k->standing == STANDING_OWNER &&
                             (recorded[0] == '\0' || !k->has_claimed);
    snprintf(recorded, INDEX_CONNECTED_BYTES, "%.*s", (int)len, db->path);
    index_touch(d->index, row);
}

/* Updates the row's paths and permissions. The catalog has a path only after a
 * rename. Otherwise the first node that hosts the file supplies it. */
static void describe(struct draft *d, const struct machine_db *m,
                     struct index_row *row)
{
    const struct node *n = d->archiver->node;
    const struct database *db = catalog_find_uuid(n, &m->uuid);
    const struct tracked *t = tracked_find(d->archiver, &m->uuid);
    const char *file = m->path[0] != '\0' ? m->path : NULL;

    if (n->options->unconnected_dir[0] != '\0' &&
        unconnected_may_be_in_use(n, db)) {
        note_connection(d, db, row);
    }
    if (file == NULL && row->file[0] == '\0' && db != NULL) {
        file = location_relative(n, db->path);
    }
    if ((t != NULL && permissions_apply(t, &row->access)) ||
        (file != NULL && strcmp(file, row->file) != 0)) {
        if (file != NULL) {
            snprintf(row->file, sizeof row->file, "%s", file);
        }
        index_touch(d->index, row);
        d->result.has_changes |=
            d->archiver->indexer.standing == STANDING_OWNER;
    }
}

/* The import of a large file drops a database, and enrolls another under its
 * name. Both go into one record, so that a recovery always finds the name. */
static bool awaits_successor(const struct archiver *a, const struct tracked *t)
{
    const struct machine_db *m = catalog_lookup(a->node, t->name);

    return archiver_now_us(a) < t->successor_us && a->drain_us == 0 &&
           (m == NULL || m->pages == 0);
}

static void drop(struct draft *d, const struct tracked *t,
                 struct index_row *row)
{
    struct index_time when = {0};

    ASSERT(row->state == ROW_CURRENT);
    if (t != NULL && awaits_successor(d->archiver, t)) {
        d->result.is_partial = true;
        return;
    }
    if (t != NULL) {
        when = t->dropped;
        if (strcmp(t->name, row->name) != 0) {
            when.earliest_ms = tracked_renamed(t, row).earliest_ms;
        }
    }
    note_missing(d, t, row, INT64_MAX);
    /* A snapshot shows neither the drop nor the commits before it. */
    if (row->missing_ms == 0 && (t == NULL || !t->has_last_commit)) {
        row->missing_ms = tracked_unseen_since(d->archiver, row);
    }
    index_end_row(d->index, row, ROW_DROPPED, bounds_of(d, when));
    row->stands_in = true;
    d->result.has_changes = true;
}

/* Ends the rows of an earlier cluster whose name the row `by` has taken. */
static void displace_unrestored(struct draft *d, const struct index_row *by)
{
    for_each_row (row, d->index) {
        if (row->state != ROW_UNRESTORED || strcmp(row->name, by->name) != 0) {
            continue;
        }
        index_end_row(d->index, row, ROW_DROPPED, by->began);
        row->stands_in = true;
        if (d->archiver->findings.replaced_history != row->history) {
            d->archiver->findings.replaced_history = row->history;
            warnings_log(d->archiver, WARNING_REPLACED, row->name);
        }
    }
}

static void compare_row(struct draft *d, struct index_row *row)
{
    const struct tracked *t = tracked_find(d->archiver, &row->uuid);
    struct shard_match at;
    enum db_whereabouts where = locate(d, &row->uuid, &at);

    ASSERT(where != DB_MOVING); /* See catalog_is_settled(). */
    if (where != DB_FOUND) {
        drop(d, t, row);
        return;
    }
    if (strcmp(row->name, at.m->name) != 0) {
        row = split(d, row, ROW_RENAMED,
                    bounds_of(d, t != NULL ? tracked_renamed(t, row)
                                           : (struct index_time){0}));
        memcpy(row->name, at.m->name, sizeof row->name);
        displace_unrestored(d, row);
        d->result.has_changes = true;
    }
    describe(d, at.m, row);
}

/* The row comes before the first upload, so that all nodes use one directory.
 */
static void add_database(struct draft *d, struct tracked *t)
{
    struct index_row row = {.state = ROW_CURRENT, .uuid = t->uuid};
    struct shard_match at;
    enum db_whereabouts where = locate(d, &t->uuid, &at);

    ASSERT(t->row == NULL);
    if (where == DB_DROPPED && t->dropped.ms == 0) {
        t->dropped.ms = d->now_ms;
    }
    if (where != DB_FOUND || at.m->pages == 0) {
        d->result.is_partial |= where == DB_MOVING;
        return;
    }
    memcpy(row.name, at.m->name, sizeof row.name);
    row.access = machine_access(at.m);
    row.began = bounds_of(d, t->began);
    row.began.ms = MAX(row.began.ms, t->renamed_ms);
    row.missing_ms = row.began.earliest_ms;
    begin_history(d, &row);
    row.database = row.history;
    describe(d, at.m, &row);
    displace_unrestored(d, index_add(d->index, &row));
    d->result.has_changes = true;
}

static void add_past_name(struct draft *d, const struct past_name *p)
{
    struct index_row row = {.uuid = p->uuid, .began = bounds_of(d, p->began)};

    memcpy(row.name, p->name, sizeof row.name);
    begin_history(d, &row);
    row.database = row.history;
    index_end_row(d->index, index_add(d->index, &row), ROW_DROPPED,
                  (struct index_time){p->ended_ms, p->ended_ms});
    d->result.has_changes |= d->archiver->indexer.standing == STANDING_OWNER;
}

static void compare_catalog(struct draft *d)
{
    const struct past_names *past = &d->archiver->past_names;

    for (size_t i = 0; i < past->count; i++) {
        add_past_name(d, &past->list[i]);
    }
    for (size_t i = 0, count = d->index->count; i < count; i++) {
        if (d->index->rows[i].state == ROW_CURRENT) {
            compare_row(d, &d->index->rows[i]);
        }
    }
    for_each_tracked (t, d->archiver) {
        if (t->row == NULL) {
            add_database(d, t);
        }
    }
}

/* A superseded row states that the database had its name, and no other commits,
 * until now. A row therefore waits until the catalog confirms that. */
static void leave_shared_histories(struct draft *d)
{
    for (size_t i = 0; i < d->index->count; i++) {
        struct index_row *row = &d->index->rows[i];
        struct shard_match at;

        if (row->state == ROW_CURRENT &&
            row->timeline != d->index->header.timeline &&
            locate(d, &row->uuid, &at) == DB_FOUND &&
            strcmp(at.m->name, row->name) == 0) {
            leave_shared_history(d, row);
        }
    }
}

/* ---- the record ---------------------------------------------------------- */

int64_t draft_complete_ms(const struct archiver *a, const struct index *x)
{
    int64_t ms = tracked_known_until_ms(a);

    if (!a->node->env.quorum_fresh(a->node, 0)) {
        return a->indexer.bookmark.complete_ms;
    }
    for_each_row (row, x) {
        const struct tracked *t =
            row->state == ROW_CURRENT ? tracked_find(a, &row->uuid) : NULL;

        if (t != NULL && row_lacks(row, t->txid)) {
            ms = MIN(ms, tracked_since(a, t, row));
        }
    }
    return ms;
}

static void begin_header(struct draft *d)
{
    const struct archiver *a = d->archiver;
    const struct indexer *k = &a->indexer;
    struct index_header *h = &d->index->header;

    if (k->standing == STANDING_FOUNDER || k->standing == STANDING_DISPLACED) {
        h->timeline = k->next_timeline;
        h->depth = k->next_depth;
        h->number = h->base = h->shards = 0;
        h->began_ms = h->began_ms != 0 ? h->began_ms : d->now_ms;
    } else if (a->upkeep.has_swept) {
        retention_forget(d->index, &a->upkeep.swept);
        d->result.has_changes = true;
    }
    h->cluster = groups_cluster(a->node->groups);
    h->node = a->node->env.node_id;
    h->process = k->process;
    h->time_ms = d->now_ms;
    h->every_ms = (int64_t)a->options->every_ms;
}

static void finish_header(struct draft *d)
{
    struct node *n = d->archiver->node;
    struct index_header *h = &d->index->header;

    for (unsigned i = 0; i < n->options->shards; i++) {
        uint64_t applied = n->env.applied(n, i);

        h->applied[i] = i < h->shards ? MAX(h->applied[i], applied) : applied;
    }
    h->shards = MAX(h->shards, n->options->shards);
    if (!d->result.is_partial) {
        h->complete_ms = draft_complete_ms(d->archiver, d->index);
    }
}

struct draft_result draft_record(struct archiver *a, struct index *out)
{
    struct draft d = {.archiver = a, .index = out, .now_ms = timestamp_now()};

    ASSERT(a->indexer.standing != STANDING_UNKNOWN);
    ASSERT(out != &a->indexer.table);
    index_copy(out, &a->indexer.table);
    begin_header(&d);
    for_each_row (row, out) {
        d.result.has_changes |= a->indexer.standing == STANDING_OWNER &&
                                row->record > out->header.number;
        if (row->state == ROW_CURRENT) {
            add_file(&d, row);
        }
    }
    d.result.is_partial = !catalog_is_settled(&d);
    if (!d.result.is_partial) {
        compare_catalog(&d);
    }
    leave_shared_histories(&d);
    for_each_row (row, out) {
        if (row->stands_in && !must_stand_in(out, row)) {
            row->stands_in = false;
            index_touch(out, row);
        }
    }
    finish_header(&d);
    ASSERT(out->header.timeline != 0);
    return d.result;
}
