/* Every node with -archive tracks every database by its id, so that it can take
 * over the uploads. For each commit, it records the txid, the time and the
 * checksum, and stamps the written pages with the txid. It also records when
 * the database was created, renamed and dropped. The shards are read
 * independently, so the events of a database that has moved can arrive out of
 * order, and an older position is ignored.
 *
 * The log has no times, so an event gets a period, which ends when this node
 * applies it. The period's start depends on how the event arrives:
 *
 * - Normally the start equals the end.
 * - In a replayed log or a snapshot, the start is unknown.
 * - In a leader gap, from the loss of a shard's leader until a second after the
 *   next is known, a commit may be as old as the gap. A creation, rename or
 *   drop may be as old as the last time at which the archive was complete.
 *
 * The queries use these periods to find the time since which a row of the index
 * lacks commits. */
#include "node/archive/tracked.h"

#include <sys/param.h>

#include "archive/timestamp.h"
#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"

#define SUCCESSOR_US 10000000u
/* A node that has found a leader again reads what it missed within this time.
 */
#define CATCH_UP_US SECOND_US

struct tracked *tracked_find(const struct archiver *a, const struct uuid *uuid)
{
    for_each_hashed (link, &a->by_uuid, hash_bytes(uuid, sizeof *uuid)) {
        struct tracked *t = LIST_ENTRY(link, struct tracked, by_uuid);

        if (uuid_equal(&t->uuid, uuid)) {
            return t;
        }
    }
    return NULL;
}

static struct tracked *add(struct archiver *a, const struct machine_db *m)
{
    struct tracked *t = must_alloc(sizeof *t);

    t->uuid = m->uuid;
    memcpy(t->name, m->name, sizeof t->name);
    list_init(&t->behind_link);
    list_push(&a->tracked, &t->link);
    hash_table_put(&a->by_uuid, &t->by_uuid,
                   hash_bytes(&t->uuid, sizeof t->uuid));
    return t;
}

void tracked_free(struct archiver *a, struct tracked *t)
{
    ASSERT(t->upload == NULL && !archiver_has_background(a, t));
    ASSERT(a->stopped || list_empty(&t->behind_link));
    list_remove(&t->link);
    hash_table_remove(&a->by_uuid, &t->by_uuid);
    stamps_close(&t->stamps);
    states_clear(&t->states);
    free(t->stored);
    free(t);
}

/* ---- events -------------------------------------------------------------- */

/* `is_prompt` is false for an event from a replayed log or a snapshot. */
static struct index_time time_of_event(bool is_prompt)
{
    int64_t now_ms = timestamp_now();

    return (struct index_time){is_prompt ? now_ms : 0, now_ms};
}

void tracked_note_leader(struct archiver *a, const struct group_state *g,
                         uint64_t leader)
{
    struct leader_gap *gap = &a->leader_gaps[g->group];
    uint64_t now = archiver_now_us(a);

    if (!g->caught_up) {
        return; /* No entry counts as new yet. */
    }
    if (now >= gap->end_us) {
        gap->began_ms = timestamp_now();
    }
    gap->end_us = leader != 0 ? now + CATCH_UP_US : UINT64_MAX;
}

static bool is_in_gap(const struct archiver *a, unsigned shard)
{
    return archiver_now_us(a) < a->leader_gaps[shard].end_us;
}

/* Returns the earliest time of an entry that the node has yet to apply. */
static int64_t known_until_ms(const struct archiver *a, unsigned shard)
{
    return is_in_gap(a, shard) ? a->leader_gaps[shard].began_ms : INT64_MAX;
}

/* Widens the time of a commit that arrives in a leader gap. Another node may
 * have acknowledged it as early as the start of the gap. */
static struct index_time time_of_commit(const struct archiver *a,
                                        const struct group_state *g,
                                        struct index_time when)
{
    when.earliest_ms = MIN(when.earliest_ms, known_until_ms(a, g->group));
    return when;
}

/* Widens the time of a creation, rename or drop that arrives in a leader gap.
 * The node may have been cut off, so the event may be as old as the last moment
 * at which the archive was complete. */
static struct index_time time_of_naming(const struct archiver *a,
                                        const struct group_state *g,
                                        struct index_time when)
{
    int64_t complete_ms = a->indexer.bookmark.complete_ms;

    if (is_in_gap(a, g->group) && complete_ms != 0) {
        when.earliest_ms = MIN(when.earliest_ms, complete_ms);
    }
    return when;
}

static void stamp(struct stamps *s, const struct machine_accept *accept)
{
    stamps_begin(s, s->bias + accept->position.txid);
    for (const struct list *l = accept->parts->next; l != accept->parts;
         l = l->next) {
        struct piece part = LIST_ENTRY(l, struct machine_part, link)->entry;
        struct entry e;

        if (entry_decode(part.bytes, part.len, &e) == 0) {
            stamps_set_entry(s, &e.txn.pages);
        } else {
            stamps_lose(s);
        }
    }
    stamps_set_entry(s, &accept->txn->pages);
    stamps_set_ranges(s, accept->txn->large.ranges,
                      accept->txn->large.ranges_len);
}

static void advance(struct tracked *t, const struct machine_db *m,
                    const struct machine_accept *accept, struct index_time when)
{
    ASSERT(m->position.txid >= t->txid);
    ASSERT(accept == NULL || accept->position.txid == m->position.txid);
    t->txid = m->position.txid;
    t->pages = m->pages;
    t->changed_ms = when.ms;
    states_add(
        &t->states, t->txid,
        (struct state){when.ms, when.earliest_ms, (uint32_t)m->checksum});
    if (accept != NULL) {
        stamp(&t->stamps, accept);
    } else {
        stamps_follow(&t->stamps, t->stamps.bias + t->txid);
    }
}

/* Remembers the lost name, unless the node is replaying its log or is behind
 * the index, and so sees an old event at the wrong time. */
static void end_name(struct archiver *a, const struct tracked *t,
                     struct index_time when)
{
    if (when.earliest_ms != 0 &&
        tracked_have_reached(a, &a->indexer.table.header)) {
        past_names_add(a, t, when.ms);
    }
}

/* If another shard has an equally new state, either name may be the later one.
 * The times are then unknown, and the index records a period instead. */
static void note_name(struct archiver *a, struct tracked *t,
                      const struct machine_db *m, struct index_time when)
{
    struct shard_match newest = shard_search(a->node, &m->uuid, NULL);

    if (newest.m == m && !newest.is_tied) {
        end_name(a, t, when);
        memmove(t->lost_names + 1, t->lost_names,
                sizeof t->lost_names - sizeof *t->lost_names);
        t->lost_names[0] =
            (struct lost_name){hash_text(t->name), when.earliest_ms};
    } else {
        memset(t->lost_names, 0, sizeof t->lost_names);
    }
    t->renamed_ms = when.ms;
    memcpy(t->name, m->name, sizeof t->name);
}

struct tracked *tracked_update(struct archiver *a, const struct group_state *g,
                               const struct machine_db *m,
                               const struct machine_accept *accept)
{
    struct tracked *t = tracked_find(a, &m->uuid);
    bool advances = t == NULL || m->position.txid > t->txid;
    bool is_from_snapshot = advances && accept == NULL && m->restored;
    struct index_time when = time_of_event(g->caught_up && !is_from_snapshot);

    if (advances) {
        t = t != NULL ? t : add(a, m);
        advance(t, m, accept, time_of_commit(a, g, when));
        if (t->began.ms == 0 && t->pages > 0) {
            t->began = time_of_naming(a, g, when);
        }
        a->has_new_commits |= when.earliest_ms != 0 && m->pages > 0;
    }
    if (accept != NULL) {
        return t;
    }
    if (m->position.txid == 0 && t->first_name[0] == '\0') {
        memcpy(t->first_name, m->name, sizeof t->first_name);
        t->first_checksum = m->checksum;
    }
    if (m->position.txid == t->txid && strcmp(t->name, m->name) != 0) {
        note_name(a, t, m, time_of_naming(a, g, when));
    }
    return t;
}

void tracked_drop(struct archiver *a, const struct group_state *g,
                  const struct machine_db *m, bool is_logged)
{
    struct tracked *t = tracked_find(a, &m->uuid);

    if (t != NULL && t->dropped.ms == 0) {
        t->dropped =
            time_of_naming(a, g, time_of_event(g->caught_up && is_logged));
        t->has_last_commit = is_logged;
        t->successor_us = m->made_anew ? archiver_now_us(a) + SUCCESSOR_US : 0;
        if (strcmp(t->name, m->name) == 0) {
            end_name(a, t, t->dropped);
        }
    }
}

/* ---- queries ------------------------------------------------------------- */

bool tracked_have_reached(const struct archiver *a,
                          const struct index_header *h)
{
    struct node *n = a->node;

    for (unsigned i = 0; i < h->shards; i++) {
        if (i >= n->options->shards || n->env.applied(n, i) < h->applied[i]) {
            return false;
        }
    }
    return true;
}

int64_t tracked_known_until_ms(const struct archiver *a)
{
    int64_t ms = timestamp_now();

    for (unsigned i = 0; i < a->node->options->shards; i++) {
        ms = MIN(ms, known_until_ms(a, i));
    }
    return ms;
}

/* A rename from before the row began concerns an earlier use of the name. */
struct index_time tracked_renamed(const struct tracked *t,
                                  const struct index_row *row)
{
    for (unsigned i = 0; i < LOST_NAMES_MAX; i++) {
        if (t->lost_names[i].hash == hash_text(row->name) &&
            t->renamed_ms >= row->began.earliest_ms) {
            return (struct index_time){t->lost_names[i].earliest_ms,
                                       t->renamed_ms};
        }
    }
    return (struct index_time){0};
}

bool row_lacks(const struct index_row *row, uint64_t txid)
{
    return row == NULL || row->progress.point <= row->progress.offset + txid;
}

struct archived_state row_newest_state(const struct index_row *row)
{
    const struct archive_progress *p;

    if (row == NULL) {
        return (struct archived_state){0};
    }
    p = &row->progress;
    return (struct archived_state){
        .next_txid = progress_has_txid(p) ? progress_txid(p) + 1 : 0,
        .history = row->history,
        .checksum = p->checksum,
        .time_ms = p->time_ms};
}

struct archived_state tracked_archived(const struct tracked *t)
{
    return t->peer_state.next_txid != 0 ? t->peer_state
                                        : row_newest_state(t->row);
}

/* Returns the time of the first change that `row` lacks. It is INT64_MAX if
 * there is none, and zero if the node has no record of it. A transaction that
 * keeps the checksum, such as a fence, is no change. */
static struct index_time first_change(const struct tracked *t,
                                      const struct index_row *row)
{
    if (row == NULL || !progress_has_txid(&row->progress)) {
        return (struct index_time){0};
    }
    for (uint64_t txid = progress_txid(&row->progress) + 1; txid <= t->txid;
         txid++) {
        const struct state *s = states_get(&t->states, txid);

        if (s == NULL) {
            return (struct index_time){0};
        }
        if (s->checksum != (uint32_t)row->progress.checksum) {
            return (struct index_time){s->earliest_ms, s->time_ms};
        }
    }
    return (struct index_time){INT64_MAX, INT64_MAX};
}

int64_t tracked_seen_since(const struct tracked *t, const struct index_row *row)
{
    struct index_time when = first_change(t, row);

    return when.earliest_ms == when.ms ? when.ms : 0;
}

int64_t tracked_unseen_since(const struct archiver *a,
                             const struct index_row *row)
{
    return row->progress.point == 0
               ? row->began.earliest_ms
               : MAX(row->progress.time_ms, a->indexer.bookmark.complete_ms);
}

/* A node that was cut off has seen the commit later than its peers. */
int64_t tracked_since(const struct archiver *a, const struct tracked *t,
                      const struct index_row *row)
{
    int64_t ms = tracked_seen_since(t, row);

    if (row->missing_ms != 0) {
        return row->missing_ms;
    }
    if (t->peer_since_ms != 0 && t->peer_point == row->progress.point) {
        return ms != 0 ? MIN(ms, t->peer_since_ms) : t->peer_since_ms;
    }
    return ms != 0 ? ms
                   : MAX(first_change(t, row).earliest_ms,
                         tracked_unseen_since(a, row));
}
