/* Cutting the power under store.db and store.ring: what was completed is there
 * after any cut, and nothing but what was queued, in its order; the count of
 * starts has gone up. Checkpoints are cut like everything else, stops, starts,
 * and starts after a cut. The controls leave a sync out and must lose
 * something. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/syscall.h>

#include "consensus/store/store_ring.h"
#include "tests/unit/vfs/crash_disk.h"

#define SHARDS 3u
#define CUTS 60
#define CONTROL_CUTS 12
#define TURNS 1400
#define LAST_TURNS 150            /* after a stop and a start */
#define LARGE ((size_t)300 << 10) /* too large for the ring */
/* A burst needs several records of the ring. */
#define BURST_EVERY 100
#define BURST_ENTRIES 5
#define BURST_ENTRY_BYTES ((size_t)100 << 10)
/* No write of these turns empties the ring, so it is copied in slices. */
#define RING_TURNS_FROM 250
#define RING_TURNS_TO 1100

/* Notes in the record: writes that were queued, and completed; the count of
 * starts. */
enum { NOTE_PUSHED, NOTE_DONE, NOTE_STARTS };

struct model_entry {
    uint64_t term;
    size_t len;
    uint8_t fill;
};

/* What the groups must hold after some number of writes. */
struct model {
    struct {
        uint64_t term, vote;
        uint64_t first, snapshot; /* These are indexes. */
        size_t n;
        struct model_entry entries[2048]; /* from index 1 */
    } groups[SHARDS];
};

struct item {
    struct store_write write;
    struct raft_entry entry;
    struct store_snapshot snapshot;
    struct model_entry content;
    uint64_t number; /* of all writes */
    uint8_t *bytes;
};

struct life {
    uv_loop_t loop;
    char folder[PATH_MAX], cut[PATH_MAX], again[PATH_MAX];
    struct store_options options;
    struct store *store;
    struct disk disk;
    sqlite3_vfs vfs;
    struct item items[4000];    /* the first one is number 1 */
    uint64_t pushed, before;    /* of earlier openings */
    int burst_first, burst_end; /* Operations of the last divided queue. */
    bool closed;
};

/* ---- store.ring ------------------------------------------------------------
 *
 * The store's own calls come here. */

static struct stat ring;
static uint64_t ring_end; /* as if all were written one behind the other */

static bool is_ring(int fd)
{
    struct stat st;

    return disk_recording != NULL && fstat(fd, &st) == 0 &&
           st.st_ino == ring.st_ino && st.st_dev == ring.st_dev;
}

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at)
{
    if (is_ring(fd)) {
        disk_record(DISK_WRITE, ON_RING, (uint64_t)at, bytes, len);
        ring_end += len;
    }
    return syscall(SYS_pwrite64, fd, bytes, len, at);
}

int fdatasync(int fd)
{
    if (is_ring(fd)) {
        disk_record(DISK_SYNC, ON_RING, SYNC_RING, NULL, 0);
    }
    return 0;
}

static void begin_disk(struct disk *d, const char *path)
{
    char name[PATH_MAX + 8];

    disk_name(name, path, ON_RING);
    assert_int_equal(stat(name, &ring), 0);
    disk_begin(d, path);
}

static void on_fatal(void *data, const char *why)
{
    (void)data;
    fail_msg("%s", why);
}

static void on_done(struct store_write *write)
{
    struct item *item = write->data;

    disk_note(NOTE_DONE, item->number);
    free(item->bytes);
    item->bytes = NULL;
}

static void on_closed(void *data)
{
    struct life *l = data;

    l->closed = true;
}

/* ---- a life ----------------------------------------------------------------
 */

static void push(struct life *l, struct item *item)
{
    item->write.done = on_done;
    item->write.data = item;
    item->number = ++l->pushed;
    disk_note(NOTE_PUSHED, item->number);
    assert_int_equal(store_push(l->store, &item->write),
                     item->number - l->before);
}

static void push_append(struct life *l, uint32_t group, uint64_t index,
                        uint64_t term, size_t len)
{
    struct item *item = &l->items[l->pushed];

    item->content = (struct model_entry){term, len, (uint8_t)disk_dice(256)};
    item->bytes = malloc(len + 1);
    assert_non_null(item->bytes);
    memset(item->bytes, item->content.fill, len);
    item->entry = (struct raft_entry){.term = term,
                                      .type = RAFT_COMMAND,
                                      .buf = {.base = item->bytes, .len = len}};
    item->write.kind = STORE_APPEND;
    item->write.group = group;
    item->write.index = index;
    item->write.entries = &item->entry;
    item->write.n = 1;
    push(l, item);
}

static void push_other(struct life *l, enum store_write_kind kind,
                       uint32_t group, uint64_t first, uint64_t second)
{
    struct item *item = &l->items[l->pushed];

    item->write.kind = kind;
    item->write.group = group;
    item->write.index = item->write.term = first;
    item->write.vote = second;
    push(l, item);
}

/* Entries from `first` on stay, unless the snapshot `replaces` the log. */
static void push_snapshot(struct life *l, uint32_t group, uint64_t index,
                          uint64_t term, uint64_t first, bool replaces)
{
    static char bytes[] = "state";
    struct item *item = &l->items[l->pushed];

    item->snapshot = (struct store_snapshot){.index = index,
                                             .term = term,
                                             .conf_index = 1,
                                             .conf = bytes,
                                             .conf_len = sizeof bytes,
                                             .data = bytes,
                                             .data_len = sizeof bytes};
    item->write.snapshot = &item->snapshot;
    item->write.replaces = replaces;
    push_other(l, STORE_SNAPSHOT, group, first, 0);
}

static void model_start(struct model *m)
{
    memset(m, 0, sizeof *m);
    for (uint32_t g = 0; g < SHARDS; g++) {
        m->groups[g].term = m->groups[g].first = m->groups[g].n = 1;
        m->groups[g].entries[0] = (struct model_entry){1, 4, 'c'};
    }
}

static void model_do(struct model *m, const struct item *item)
{
    const struct store_write *w = &item->write;

    if (w->kind == STORE_META) {
        m->groups[w->group].term = w->term;
        m->groups[w->group].vote = w->vote;
    } else if (w->kind == STORE_TRUNCATE) {
        m->groups[w->group].n = w->index - 1;
    } else if (w->kind == STORE_SNAPSHOT) {
        m->groups[w->group].first = w->index;
        m->groups[w->group].snapshot = w->snapshot->index;
        if (w->replaces) {
            m->groups[w->group].n = w->snapshot->index;
        }
    } else {
        m->groups[w->group].entries[m->groups[w->group].n++] = item->content;
    }
}

/* Shard 0 is never compacted, so the ring always has entries to copy. */
static void push_compaction(struct life *l, const struct model *m,
                            uint32_t group, bool ring_only)
{
    uint64_t last = m->groups[group].n, old = m->groups[group].snapshot;
    uint64_t first = m->groups[group].first, index;

    if (group == 0 || last <= old) {
        return;
    }
    index = old + 1 + disk_dice((uint32_t)(last - old));
    if (!ring_only && disk_dice(4) == 0) {
        index += disk_dice(4);
        push_snapshot(l, group, index, m->groups[group].term, index + 1, true);
        return;
    }
    first += disk_dice((uint32_t)(index - first) + (ring_only ? 1 : 2));
    push_snapshot(l, group, index, m->groups[group].entries[index - 1].term,
                  first, false);
}

/* Some writes of one turn of the loop. */
static void push_some(struct life *l, struct model *m, bool ring_only)
{
    for (uint32_t n = 1 + disk_dice(4); n > 0; n--) {
        uint32_t group = disk_dice(SHARDS);
        size_t have = m->groups[group].n;
        size_t loose = have - m->groups[group].snapshot;
        uint64_t before = l->pushed;
        switch (disk_dice(13)) {
        case 0:
            push_other(l, STORE_META, group, m->groups[group].term + 1,
                       disk_dice(4));
            break;
        case 1:
            if (loose > 3) {
                push_other(l, STORE_TRUNCATE, group,
                           have - disk_dice(loose > 9 ? 8 : 2), 0);
            }
            break;
        case 2:
            push_append(
                l, group, have + 1, m->groups[group].term,
                disk_dice(8) == 0 && !ring_only ? LARGE : disk_dice(60000));
            break;
        case 3:
            if (disk_dice(2) == 0) {
                push_compaction(l, m, group, ring_only);
            }
            break;
        default:
            push_append(l, group, have + 1, m->groups[group].term,
                        disk_dice(6000));
        }
        if (l->pushed > before) {
            model_do(m, &l->items[before]);
        }
    }
}

static void sync_all(struct life *l)
{
    while (store_durable(l->store) < store_pushed(l->store)) {
        if (!store_submit(l->store)) {
            uv_run(&l->loop, UV_RUN_ONCE);
        }
    }
}

/* Notes the operations of a queue that is divided into several records. */
static void write_burst(struct life *l, struct model *m)
{
    uint64_t syncs;
    int first;

    sync_all(l);
    first = l->disk.count;
    syncs = store_syncs(l->store);
    for (int i = 0; i < BURST_ENTRIES; i++) {
        uint32_t group = disk_dice(SHARDS);

        push_append(l, group, m->groups[group].n + 1, m->groups[group].term,
                    BURST_ENTRY_BYTES);
        model_do(m, &l->items[l->pushed - 1]);
    }
    sync_all(l);
    if (store_syncs(l->store) - syncs > 1) {
        l->burst_first = first;
        l->burst_end = l->disk.count;
    }
}

static void open_store(struct life *l)
{
    char why[256] = "";

    if (store_open(&l->options, &l->store, why, sizeof why) != 0) {
        fail_msg("%s", why);
    }
    disk_note(NOTE_STARTS, store_identity(l->store)->starts);
    assert_int_equal(store_start(l->store), 0);
    l->before = l->pushed;
}

static void close_store(struct life *l)
{
    l->closed = false;
    store_close(l->store, on_closed, l);
    while (!l->closed) {
        uv_run(&l->loop, UV_RUN_ONCE);
    }
}

static void write_much(struct life *l)
{
    static struct model m;

    model_start(&m);
    for (int i = 0; i < TURNS; i++) {
        if (i == TURNS - LAST_TURNS) {
            sync_all(l);
            close_store(l);
            open_store(l);
        }
        if (i % BURST_EVERY == 0) {
            write_burst(l, &m);
        }
        push_some(l, &m, i >= RING_TURNS_FROM && i < RING_TURNS_TO);
        if (disk_dice(3) != 0) {
            sync_all(l);
        }
    }
    sync_all(l);
    print_message("%llu blocks\n", (unsigned long long)ring_end / RING_BLOCK);
    assert_true(ring_end > (RING_BLOCKS_MIN * 3 / 2) * (uint64_t)RING_BLOCK);
}

/* Made once and recorded; the files are made before, since they are written
 * full then. */
static int setup(void **state)
{
    static struct life l;
    char path[PATH_MAX];

    disk_seed();
    make_folder(l.folder);
    uv_loop_init(&l.loop);
    join(path, l.folder, "follower");
    join(l.cut, l.folder, "follower-cut");
    join(l.again, l.folder, "follower-again");
    assert_int_equal(mkdir(l.cut, 0700) | mkdir(l.again, 0700), 0);
    l.options = (struct store_options){.loop = &l.loop,
                                       .folder = strdup(path),
                                       .node_id = 1,
                                       .shards = SHARDS,
                                       .members = "1,2,3",
                                       .conf = "cccc",
                                       .conf_len = 4,
                                       .fatal = on_fatal};
    disk_watch();
    stand_in_front(&l.vfs, "unix");
    open_store(&l);
    close_store(&l);
    join(path, l.folder, "follower/store.db");
    open_store(&l);
    begin_disk(&l.disk, path);
    write_much(&l);
    close_store(&l);
    disk_recording = NULL;
    print_message("%llu writes, %d operations on the disk\n",
                  (unsigned long long)l.pushed, l.disk.count);
    *state = &l;
    return 0;
}

static int teardown(void **state)
{
    struct life *l = *state;

    uv_run(&l->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&l->loop), 0);
    sqlite3_vfs_unregister(&l->vfs);
    disk_free(&l->disk);
    drop_folder(l->folder);
    free((void *)(uintptr_t)l->options.folder);
    return 0;
}

/* ---- after a cut ------------------------------------------------------------
 */

static bool entry_is(const struct raft_entry *e, const struct model_entry *m)
{
    const uint8_t *bytes = e->buf.base;

    if (e->term != m->term || e->buf.len != m->len) {
        return false;
    }
    for (size_t i = 0; i < m->len; i++) {
        if (bytes[i] != m->fill) {
            return false;
        }
    }
    return true;
}

static bool group_is(const struct store_group *g, const struct model *m,
                     uint32_t group)
{
    bool same = g->first == m->groups[group].first &&
                g->first + g->n - 1 == m->groups[group].n &&
                g->snapshot.index == m->groups[group].snapshot &&
                g->term == m->groups[group].term &&
                g->vote == m->groups[group].vote;

    for (size_t i = 0; same && i < g->n; i++) {
        same = entry_is(&g->entries[i],
                        &m->groups[group].entries[g->first - 1 + i]);
    }
    return same;
}

struct tally {
    int cuts, in_checkpoints, corrupt, lost;
};

/* Is it what `from`, or any later number of writes up to `to`, made of it? */
static bool is_a_prefix(const struct life *l, const struct store_group *groups,
                        uint64_t from, uint64_t to)
{
    static struct model m;
    bool found = false;

    model_start(&m);
    for (uint64_t i = 0; i <= to && !found; i++) {
        found = i >= from;
        for (uint32_t g = 0; found && g < SHARDS; g++) {
            found = group_is(&groups[g], &m, g);
        }
        if (i < to) {
            model_do(&m, &l->items[i]);
        }
    }
    return found;
}

/* The cut does not include store.mark, so that of an earlier cut must go. */
static void remove_mark(const char *folder)
{
    char path[PATH_MAX + 16];

    snprintf(path, sizeof path, "%s/store.mark", folder);
    unlink(path);
}

/* Open what a cut at `at` left in this folder, and compare. */
static void judge(struct life *l, const char *folder, int at, struct tally *t)
{
    uint64_t done = disk_noted(&l->disk, NOTE_DONE, at);
    uint64_t pushed = disk_noted(&l->disk, NOTE_PUSHED, at);
    uint64_t starts = disk_noted(&l->disk, NOTE_STARTS, at);
    struct store_options o = l->options;
    struct store_group groups[SHARDS];
    struct store *s;
    char why[256] = "";
    uint32_t n = 0;

    memset(groups, 0, sizeof groups);
    o.folder = folder;
    remove_mark(folder);
    if (store_open(&o, &s, why, sizeof why) != 0) {
        t->corrupt++;
        return;
    }
    while (n < SHARDS && store_load(s, n, &groups[n], why, sizeof why) == 0) {
        n++;
    }
    remove_mark(folder);
    if (n < SHARDS || store_identity(s)->repair_term != 0) {
        t->corrupt++;
    } else {
        t->lost += !is_a_prefix(l, groups, done, pushed) ||
                   store_identity(s)->starts <= starts;
    }
    for (uint32_t i = 0; i < n; i++) {
        store_group_free(&groups[i]);
    }
    store_discard(s);
}

/* Between the first write to the database itself and the next sync of it. */
static bool in_checkpoint(const struct disk *d, int at)
{
    for (int i = at - 1; i >= 0; i--) {
        if (d->ops[i].kind <= DISK_SYNC && d->ops[i].file == ON_DB) {
            return d->ops[i].kind != DISK_SYNC;
        }
    }
    return false;
}

static void cut_many(struct life *l, int cuts, unsigned unsynced,
                     struct tally *t)
{
    static const double survivals[] = {0, 0.05, 0.5, 0.95, 1};
    char path[PATH_MAX];

    memset(t, 0, sizeof *t);
    join(path, l->cut, "store.db");
    for (int i = 0; i < cuts; i++) {
        struct cut cut = {.at = (int)disk_dice((uint32_t)l->disk.count + 1),
                          .survival = survivals[i % 5],
                          .unsynced = unsynced};
        t->cuts++;
        t->in_checkpoints += in_checkpoint(&l->disk, cut.at);
        disk_cut(&l->disk, &cut, path);
        judge(l, l->cut, cut.at, t);
    }
    print_message("%d cuts (%d in a checkpoint): %d corrupt, %d lost\n",
                  t->cuts, t->in_checkpoints, t->corrupt, t->lost);
}

static void what_was_completed_is_there_after_any_cut(void **state)
{
    struct tally t = {0};

    for (int round = 0; round < 5 && t.in_checkpoints == 0; round++) {
        cut_many(*state, disk_cuts(CUTS), 0, &t);
        assert_int_equal(t.corrupt, 0);
        assert_int_equal(t.lost, 0);
    }
    assert_true(t.in_checkpoints > 0);
}

static void a_divided_queue_survives_a_cut_at_each_of_its_steps(void **state)
{
    struct life *l = *state;
    struct tally t = {0};
    char path[PATH_MAX];

    join(path, l->cut, "store.db");
    assert_true(l->burst_end > l->burst_first);
    for (int at = l->burst_first; at <= l->burst_end; at++) {
        if (l->disk.ops[at - 1].kind <= DISK_SYNC &&
            l->disk.ops[at - 1].file == ON_RING) {
            disk_cut(&l->disk, &(struct cut){.at = at, .survival = 0.5}, path);
            judge(l, l->cut, at, &t);
            t.cuts++;
        }
    }
    assert_true(t.cuts >= 4);
    assert_int_equal(t.corrupt, 0);
    assert_int_equal(t.lost, 0);
}

/* The second one is in the start after the first. */
static void cut_twice(struct life *l, struct tally *t)
{
    struct cut cut = {.at = (int)disk_dice((uint32_t)l->disk.count + 1),
                      .survival = 0.5};
    struct store_options o = l->options;
    char path[PATH_MAX], why[256] = "";
    struct disk start;
    struct store *s;

    join(path, l->cut, "store.db");
    disk_cut(&l->disk, &cut, path);
    begin_disk(&start, path);
    o.folder = l->cut;
    remove_mark(l->cut);
    if (store_open(&o, &s, why, sizeof why) != 0) {
        fail_msg("%s", why);
    }
    store_discard(s);
    disk_recording = NULL;
    join(path, l->again, "store.db");
    disk_cut(&start,
             &(struct cut){.at = (int)disk_dice((uint32_t)start.count + 1),
                           .survival = 0.5},
             path);
    disk_free(&start);
    judge(l, l->again, cut.at, t);
}

static void a_start_after_a_cut_may_be_cut_as_well(void **state)
{
    struct tally t = {.cuts = disk_cuts(CUTS) / 5};

    for (int i = 0; i < t.cuts; i++) {
        cut_twice(*state, &t);
    }
    assert_int_equal(t.corrupt, 0);
    assert_int_equal(t.lost, 0);
}

/* The record depends on timing, so one round of cuts may miss the loss. */
static void assert_sync_is_needed(struct life *l, unsigned sync)
{
    struct tally t = {0};

    for (int round = 0; round < 20 && t.lost + t.corrupt == 0; round++) {
        cut_many(l, CONTROL_CUTS, 1u << sync, &t);
    }
    assert_true(t.lost + t.corrupt > 0);
}

static void without_the_syncs_of_commits_something_is_lost(void **state)
{
    assert_sync_is_needed(*state, SYNC_WAL);
}

static void without_the_syncs_of_the_ring_something_is_lost(void **state)
{
    assert_sync_is_needed(*state, SYNC_RING);
}

static void without_the_syncs_of_checkpoints_something_is_lost(void **state)
{
    assert_sync_is_needed(*state, SYNC_DB);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_completed_is_there_after_any_cut),
        cmocka_unit_test(a_divided_queue_survives_a_cut_at_each_of_its_steps),
        cmocka_unit_test(a_start_after_a_cut_may_be_cut_as_well),
        cmocka_unit_test(without_the_syncs_of_commits_something_is_lost),
        cmocka_unit_test(without_the_syncs_of_the_ring_something_is_lost),
        cmocka_unit_test(without_the_syncs_of_checkpoints_something_is_lost),
    };

    return cmocka_run_group_tests(tests, setup, teardown);
}
