#include "consensus/store/store_db.h"

#include <assert.h>
#include <stdio.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "consensus/store/store_checksum.h"

/* In one go: a commit may have to wait for it. */
#define SWEEP_ROWS 512
#define SWEEP_BYTES (8u << 20)

/* ---- small SQL helpers -------------------------------------------------- */

static int finish(sqlite3_stmt *st)
{
    int rv = sqlite3_step(st);

    sqlite3_reset(st);
    return rv == SQLITE_DONE || rv == SQLITE_ROW ? SQLITE_OK : rv;
}

int store_db_set(struct store_db *s, const char *key, const void *value,
                 size_t len)
{
    sqlite3_bind_text(s->node, 1, key, -1, SQLITE_STATIC);
    sqlite3_bind_blob(s->node, 2, value, (int)len, SQLITE_STATIC);
    return finish(s->node);
}

int store_db_set_format(struct store_db *s, bool ring)
{
    int version = ring ? STORE_USER_VERSION_RING : STORE_USER_VERSION;
    char sql[48];
    int64_t repair_term;
    int rv = store_db_get_number(s, "repair_term", &repair_term);

    if (rv != SQLITE_OK) {
        return rv;
    }
    if (repair_term > 0) {
        version += STORE_USER_VERSION_CORRUPT;
    }
    snprintf(sql, sizeof sql, "PRAGMA user_version = %d", version);
    return sqlite3_exec(s->db, sql, NULL, NULL, NULL);
}

static void roll_back(struct store_db *s)
{
    if (!sqlite3_get_autocommit(s->db)) {
        sqlite3_exec(s->db, "ROLLBACK", NULL, NULL, NULL);
    }
}

/* ---- writes ------------------------------------------------------------- */

/* Rows of all groups come one behind the other, in the order of writing: a
 * transaction touches the end of the table only, however many groups it is
 * for. */
static int append_row(struct store_db *s, uint32_t group, uint64_t index,
                      const struct raft_entry *e)
{
    int rv;

    sqlite3_bind_int64(s->append, 1, s->next_row);
    sqlite3_bind_int64(s->append, 2, group);
    sqlite3_bind_int64(s->append, 3, (sqlite3_int64)index);
    sqlite3_bind_int64(s->append, 4, (sqlite3_int64)e->term);
    rv = sqlite3_bind_blob64(s->append, 6, e->buf.len == 0 ? "" : e->buf.base,
                             e->buf.len, SQLITE_STATIC);
    if (rv != SQLITE_OK) {
        return rv;
    }
    sqlite3_bind_int64(s->append, 5, checksum_entry_type(group, index, e));
    s->next_row++;
    return finish(s->append);
}

int store_db_append(struct store_db *s, const struct store_write *w)
{
    int rv = SQLITE_OK;

    for (unsigned i = 0; i < w->n && rv == SQLITE_OK; i++) {
        rv = append_row(s, w->group, w->index + i, &w->entries[i]);
    }
    return rv;
}

/* Reads the whole table, but happens only when a leader has lost entries. */
static int truncate_log(struct store_db *s, uint32_t group, uint64_t index)
{
    sqlite3_bind_int64(s->truncate, 1, group);
    sqlite3_bind_int64(s->truncate, 2, (sqlite3_int64)index);
    return finish(s->truncate);
}

/* The entries that it stands for are not needed from here on, and swept away
 * later. */
int store_db_set_snapshot(struct store_db *s, const struct store_write *w)
{
    const struct store_snapshot *snapshot = w->snapshot;
    int rv = checksum_set_snapshot(s, w->group, snapshot, w->index);

    sqlite3_bind_int64(s->snapshot, 1, w->group);
    sqlite3_bind_int64(s->snapshot, 2, (sqlite3_int64)snapshot->index);
    sqlite3_bind_int64(s->snapshot, 3, (sqlite3_int64)snapshot->term);
    sqlite3_bind_int64(s->snapshot, 4, (sqlite3_int64)snapshot->conf_index);
    sqlite3_bind_blob64(s->snapshot, 5, snapshot->conf, snapshot->conf_len,
                        SQLITE_STATIC);
    sqlite3_bind_int64(s->snapshot, 6, (sqlite3_int64)w->index);
    sqlite3_bind_blob64(s->snapshot, 7, snapshot->data, snapshot->data_len,
                        SQLITE_STATIC);
    if (rv == SQLITE_OK && w->replaces) {
        rv = truncate_log(s, w->group, w->index);
    }
    return rv == SQLITE_OK ? finish(s->snapshot) : rv;
}

int store_db_set_meta(struct store_db *s, uint32_t group, uint64_t term,
                      uint64_t vote)
{
    int rv = checksum_set_meta(s, group, term, vote);

    sqlite3_bind_int64(s->meta, 1, group);
    sqlite3_bind_int64(s->meta, 2, (sqlite3_int64)term);
    sqlite3_bind_int64(s->meta, 3, (sqlite3_int64)vote);
    return rv == SQLITE_OK ? finish(s->meta) : rv;
}

static int set_peer(struct store_db *s, const struct store_peer *peer)
{
    sqlite3_bind_int64(s->peer, 1, (sqlite3_int64)peer->node_id);
    sqlite3_bind_blob(s->peer, 2, peer->store.b, sizeof peer->store.b,
                      SQLITE_STATIC);
    sqlite3_bind_int64(s->peer, 3, (sqlite3_int64)peer->starts);
    return finish(s->peer);
}

static int end_repair(struct store_db *s)
{
    int rv = sqlite3_exec(
        s->db, "DELETE FROM node WHERE key IN ('repair_term', 'corruption')",
        NULL, NULL, NULL);

    return rv == SQLITE_OK ? store_db_set_format(s, s->ring_counts) : rv;
}

static int write_one(struct store_db *s, const struct store_write *w)
{
    FAILPOINT("store.row");
    switch (w->kind) {
    case STORE_APPEND:
        return store_db_append(s, w);
    case STORE_TRUNCATE:
        return truncate_log(s, w->group, w->index);
    case STORE_SNAPSHOT:
        return store_db_set_snapshot(s, w);
    case STORE_META:
        return store_db_set_meta(s, w->group, w->term, w->vote);
    case STORE_PEER:
        return set_peer(s, &w->peer);
    case STORE_CLUSTER:
        return store_db_set(s, "cluster", w->cluster.b, sizeof w->cluster.b);
    case STORE_GROUPS:
        return store_db_grow(s, w);
    case STORE_NOTE:
        return store_db_set(s, w->key, w->bytes, w->len);
    case STORE_REPAIRED:
        return end_repair(s);
    }
    assert(0);
    return SQLITE_MISUSE;
}

/* Only once it is durable, or a failure would have to be taken back. */
static void note_snapshots(struct store_db *s, const struct list *writes)
{
    for (const struct list *l = writes->next; l != writes; l = l->next) {
        const struct store_write *w = LIST_ENTRY(l, struct store_write, link);
        if (w->kind == STORE_SNAPSHOT) {
            s->first[w->group] = w->index;
            s->sweep_from = 1;
        }
    }
}

/* ---- the ring --------------------------------------------------------------
 *
 * The log consists of the rows of store.db, followed by the records of
 * store.ring after the one that store.db names. A transaction that changes the
 * log therefore copies all of the ring first.
 *
 * The snapshot of a compaction changes no entry, and is stored without that
 * copy. Under load, most entries are thus compacted while they are in the ring,
 * and are written only once. */

/* The log must keep the snapshot's last entry, because its term shows whether
 * older rows belong to the snapshot when the ring is lost. */
bool store_db_passes_ring(const struct store_write *w)
{
    return w->kind == STORE_PEER ||
           (w->kind == STORE_SNAPSHOT && !w->replaces &&
            w->index <= w->snapshot->index);
}

static int take_one(void *data, const struct store_write *w)
{
    struct store_db *s = data;

    if (w->group >= s->shards) {
        return SQLITE_CORRUPT;
    }
    return w->kind == STORE_APPEND && w->index < s->first[w->group]
               ? SQLITE_OK
               : write_one(s, w);
}

/* `last`: the record up to which store.db then has everything. */
static int take_ring(struct store_db *s, uint64_t blocks, uint64_t *last)
{
    int rv;

    *last = s->ring.kept;
    if (blocks == 0 || s->ring.last == s->ring.kept) {
        return SQLITE_OK;
    }
    rv = ring_replay(&s->ring, blocks, take_one, s, last);
    return rv == SQLITE_OK ? store_db_set_number(s, "ring", *last) : rv;
}

/* Counts the transaction in store.db and then in store.mark. */
static int commit_counted(struct store_db *s)
{
    int rv = store_db_set_number(s, "commits", s->commits + 1);

    if (rv == SQLITE_OK) {
        rv = finish(s->commit);
    }
    if (rv == SQLITE_OK) {
        mark_note(&s->mark, MARK_COMMITS, ++s->commits);
    }
    return rv;
}

int store_db_write(struct store_db *s, uint64_t ring_blocks,
                   const struct list *writes)
{
    sqlite3_int64 first = s->next_row;
    bool over = s->ring.over;
    uint64_t last = 0;
    int rv = finish(s->begin);

    if (rv == SQLITE_OK && s->ring_counts) {
        rv = take_ring(s, over ? RING_ALL : ring_blocks, &last);
    }
    for (const struct list *l = writes->next; l != writes && rv == SQLITE_OK;
         l = l->next) {
        rv = write_one(s, LIST_ENTRY(l, struct store_write, link));
    }
    if (rv == SQLITE_OK && s->ring_counts && over) {
        rv = store_db_set_format(s, false);
    }
    if (rv == SQLITE_OK) {
        rv = commit_counted(s);
    }
    if (rv != SQLITE_OK) {
        s->next_row = first;
        roll_back(s);
        return rv;
    }
    if (s->ring_counts) {
        ring_keep(&s->ring, last);
        s->ring_counts = !over;
    }
    note_snapshots(s, writes);
    return rv;
}

int store_db_begin_ring(struct store_db *s, const char *folder, uint64_t blocks)
{
    int rv =
        ring_begin(&s->ring, folder, RING_SHAPE(blocks), s->identity.starts);

    if ((rv == -ENOSPC || rv == -EDQUOT) && blocks > RING_BLOCKS_MIN) {
        blocks = RING_BLOCKS_MIN;
        rv = ring_begin(&s->ring, folder, RING_SHAPE(blocks),
                        s->identity.starts);
    }
    if (rv != 0) {
        return rv;
    }
    rv = finish(s->begin);
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "ring", 0);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_number(s, "ring_blocks", blocks);
    }
    if (rv == SQLITE_OK) {
        rv = store_db_set_format(s, true);
    }
    if (rv == SQLITE_OK) {
        rv = commit_counted(s);
    }
    if (rv != SQLITE_OK) {
        roll_back(s);
        ring_close(&s->ring);
        return (rv & 0xff) == SQLITE_FULL ? ERR_FULL : ERR_IO;
    }
    s->ring_counts = true;
    return 0;
}

int store_db_end_ring(struct store_db *s)
{
    struct list nothing;

    list_init(&nothing);
    s->ring.over = true;
    return s->ring_counts ? store_db_write(s, RING_ALL, &nothing) : SQLITE_OK;
}

/* ---- what is no longer needed -------------------------------------------- */

/* The next rows to look at: the ids of those that can go. */
static int find_dead(struct store_db *s, sqlite3_int64 *ids, int *n)
{
    sqlite3_int64 bytes = 0;
    int rv, looked = 0;

    *n = 0;
    sqlite3_bind_int64(s->rows, 1, s->sweep_from);
    while ((rv = sqlite3_step(s->rows)) == SQLITE_ROW && *n < SWEEP_ROWS &&
           bytes < SWEEP_BYTES && looked++ < 8 * SWEEP_ROWS) {
        sqlite3_int64 group = sqlite3_column_int64(s->rows, 1);
        uint64_t index = (uint64_t)sqlite3_column_int64(s->rows, 2);
        s->sweep_from = sqlite3_column_int64(s->rows, 0) + 1;
        if (group >= 0 && group < s->shards && index < s->first[group]) {
            ids[(*n)++] = s->sweep_from - 1;
            bytes += sqlite3_column_int64(s->rows, 3);
        }
    }
    if (rv == SQLITE_DONE) {
        s->sweep_from = 0;
    }
    sqlite3_reset(s->rows);
    return rv == SQLITE_DONE || rv == SQLITE_ROW ? SQLITE_OK : rv;
}

int store_db_sweep(struct store_db *s)
{
    sqlite3_int64 ids[SWEEP_ROWS];
    int n, rv = find_dead(s, ids, &n);

    if (rv != SQLITE_OK || n == 0) {
        return rv;
    }
    rv = finish(s->begin);
    for (int i = 0; i < n && rv == SQLITE_OK; i++) {
        sqlite3_bind_int64(s->delete, 1, ids[i]);
        rv = finish(s->delete);
    }
    if (rv == SQLITE_OK) {
        rv = finish(s->commit);
        FAILPOINT("store.swept");
    }
    if (rv != SQLITE_OK) {
        roll_back(s);
    }
    return rv;
}

int store_db_checkpoint(struct store_db *s)
{
    int frames, copied, rv;

    FAILPOINT("store.checkpoint");
    rv = sqlite3_wal_checkpoint_v2(s->db, NULL, SQLITE_CHECKPOINT_PASSIVE,
                                   &frames, &copied);
    FAILPOINT("store.checkpointed");
    if (rv == SQLITE_OK && frames == copied) {
        s->wal_frames = 0;
    }
    return rv;
}
