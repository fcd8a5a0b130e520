/* The local copy of a database: its pages, its recent states, and what the node
 * does with it (in place of vfs/apply, vfs/image and node/copy/applier.c).
 *
 * Jobs take time, and a crash in the middle of one leaves the file as it was or
 * as it was to be. A power cut may bring back any state since the last sync. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/transport/transport.h"
#include "node/copy/applier.h"
#include "node/copy/member_file.h"
#include "node/transfer/images.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"
#include "tests/sim/sim.h"
#include "vfs/file/rescue.h"

#define BUSY_US (100 * MS) /* until a held lock is tried again */

uint64_t file_sum(const struct file_state *f)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < f->pages; i++) {
        sum ^= page_hash(i + 1, f->images[i], SIM_PAGE);
    }
    return sum;
}

/* Its pages alone: most files are much smaller than they may be. */
static void copy_state(struct file_state *to, const struct file_state *from)
{
    memcpy(to, from,
           offsetof(struct file_state, images) + from->pages * SIM_PAGE);
}

const struct file_state *file_before(const struct file *f, uint64_t k)
{
    return &f->before[(f->newest + k) % SIM_HISTORY];
}

void file_become(struct file *f, const struct file_state *next)
{
    f->n_before += f->n_before < SIM_HISTORY;
    f->newest = (f->newest + SIM_HISTORY - 1) % SIM_HISTORY;
    copy_state(&f->before[f->newest], &f->now);
    f->now = *next;
    f->now.sum = file_sum(&f->now);
    f->version++;
}

void file_remove(struct file *f)
{
    memset(&f->now, 0, sizeof f->now);
    f->n_before = f->writers = 0;
    f->damaged = f->excused = f->left_unsynced = false;
    f->version++;
    f->inode++;
}

void file_is_brought(struct sim *s, struct file *f)
{
    f->n_before = 0;
    check_brought(s, &f->now);
}

void file_power_cut(struct sim *s, struct file *f)
{
    uint64_t back = draw(s, f->n_before + 1);

    if (back > 0 && file_before(f, back - 1)->pages > 0) {
        f->now = *file_before(f, back - 1);
        f->version++;
    }
    f->n_before = 0;
}

void file_put_entry(struct file_state *f, const void *bytes, size_t len)
{
    struct entry_page_cursor c;
    struct entry e;
    struct entry_page page;

    if (entry_decode(bytes, len, &e) != 0) {
        return;
    }
    entry_pages_begin(&e.txn.pages, &c);
    while (entry_pages_next(&c, &page) == 0) {
        assert(page.number <= SIM_PAGES_MAX);
        entry_page_unpack(&page, SIM_PAGE, f->images[page.number - 1]);
        f->pages = page.number > f->pages ? page.number : f->pages;
    }
    if (e.kind == ENTRY_TXN) {
        f->pages = e.txn.db_pages;
    }
}

static struct sim_node *owner_of(struct database *db, unsigned *number)
{
    struct sim_node *n = sim_node_of(db->env->data);

    *number = place_of(db);
    return n;
}

bool applier_page(void *data, struct database *db, uint32_t number,
                  uint8_t *image)
{
    unsigned which;
    struct sim_node *n = owner_of(db, &which);
    const struct file_state *f = &n->files[which].now;

    (void)data;
    if (copy_is_busy(db) || number > f->pages) {
        return false;
    }
    memcpy(image, f->images[number - 1], SIM_PAGE);
    return true;
}

/* ---- jobs ---------------------------------------------------------------- */

enum job_kind { JOB_OPEN, JOB_BATCH, JOB_FETCH };

struct file_job {
    struct sim_node *node;
    uint64_t life;
    enum job_kind kind;
    unsigned db;
};

static void on_job(struct sim *s, void *data);

static void start_job(struct sim_node *n, unsigned db, enum job_kind kind,
                      uint64_t us)
{
    struct file_job *j = sim_after(n->sim, us, on_job, sizeof *j);

    *j = (struct file_job){.node = n, .life = n->life, .kind = kind, .db = db};
    node_db(n, db)->job = n; /* anything but NULL */
}

static void retry_after(struct database *db, uint64_t us)
{
    db->job_not_before_us = db->env->now_us(db->env->data) + us;
    db->env->wake_after(db->env->data, db, us);
}

/* As open_done in node/copy/applier.c. */
static void opened(struct sim_node *n, unsigned number)
{
    struct database *db = node_db(n, number);
    struct file *f = &n->files[number];

    if (f->writers > 0) {
        retry_after(db, BUSY_US); /* a session of an earlier life writes */
        return;
    }
    n->sim->report.rereads++;
    if (!db->copy.record.member) {
        f->n_before = 0; /* what is brought is synced first */
    }
    db->copy.kind = f->now.pages == 0 ? FILE_MISSING : FILE_WAL;
    db->apply = f->now.pages == 0 ? NULL : (struct apply *)(void *)f;
    db->copy.page_size = f->now.pages == 0 ? 0 : SIM_PAGE;
    checksum_resize(&db->checksum, 0);
    for (uint32_t i = 0; i < f->now.pages; i++) {
        checksum_set(&db->checksum, i + 1,
                     page_hash(i + 1, f->now.images[i], SIM_PAGE));
    }
    db->copy.scanned = true;
    db->copy.stale = false;
    file_position_scanned(db);
    if (db->copy.state == DB_OPENING || db->copy.state == DB_READY) {
        database_become(db, DB_PLACING);
    }
}

static uint32_t pending_apply(struct database *db, struct file_state *next)
{
    uint32_t count = 0;

    for (struct list *l = db->copy.pending.next; l != &db->copy.pending;
         l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        for (unsigned i = 0; i < p->n_entries; i++) {
            file_put_entry(next, p->entries[i].bytes, p->entries[i].len);
        }
        count++;
    }
    return count;
}

/* All that is pending becomes one transaction of the local file. */
static void appended(struct sim_node *n, unsigned number)
{
    struct database *db = node_db(n, number);
    struct file *f = &n->files[number];
    struct file_state next = f->now;
    const struct pending *last;
    struct list *l;

    if (pending_apply(db, &next) == 0) {
        return;
    }
    last = LIST_ENTRY(db->copy.pending.prev, struct pending, link);
    if (file_sum(&next) != last->checksum || next.pages != last->db_pages) {
        violation(n->sim,
                  "node %u db %u: its file does not become what transaction "
                  "%llu says",
                  n->number + 1, number,
                  (unsigned long long)last->position.txid);
        return;
    }
    file_become(f, &next);
    for (uint32_t i = 0; i < next.pages; i++) {
        checksum_set(&db->checksum, i + 1,
                     page_hash(i + 1, next.images[i], SIM_PAGE));
    }
    checksum_resize(&db->checksum, next.pages);
    while ((l = list_pop(&db->copy.pending)) != NULL) {
        struct pending *p = LIST_ENTRY(l, struct pending, link);
        file_position_applied(db, &p->position, p->checksum, p->db_pages);
        db->stats.applied_count++;
        pending_free(db, p);
    }
    db->copy.stale = db->apply == NULL;
    trace(n->sim, n->number + 1, "appended", number, db->copy.at.position.txid,
          db->copy.at.checksum);
}

/* ---- images -------------------------------------------------------------- */

static bool new_enough(const struct database *db, uint64_t txid)
{
    const struct list *first = list_first(&db->copy.pending);

    return first == NULL
               ? txid >= db->m->position.txid
               : txid + 1 >=
                     LIST_ENTRY(first, struct pending, link)->position.txid;
}

static bool can_send(struct sim_node *to, struct sim_node *from,
                     unsigned number)
{
    struct database *db = node_db(from, number), *at = node_db(to, number);

    return from != to && from->alive && !from->dying && !from->node.stopping &&
           to->transport != NULL &&
           transport_is_up(to->transport, from->number + 1) && db != NULL &&
           db->m != NULL && at->m != NULL &&
           uuid_equal(&db->m->uuid, &at->m->uuid) && !copy_is_leaving(db) &&
           db->copy.state == DB_READY && db->apply != NULL &&
           !copy_is_busy(db) && !db->copy.stale && slot_claim(db) &&
           new_enough(at, db->copy.at.position.txid);
}

/* As image_fetch.c: the content of one that has it, at its position. */
static void fetched(struct sim_node *n, unsigned number)
{
    struct database *db = node_db(n, number);
    struct file *f = &n->files[number];
    struct sim_node *from = &n->sim->nodes[draw(n->sim, n->sim->n_nodes)];
    const struct database *its = node_db(from, number);

    if (f->writers > 0 || n->sim->no_images || !can_send(n, from, number) ||
        !member_file_expect(&n->node, db, &its->copy.at.position,
                            its->copy.at.checksum, its->copy.at.pages)) {
        db->env->wake_after(db->env->data, db, 200 * MS);
        return;
    }
    if (n->mute) {
        return; /* it dies before the file is in place */
    }
    n->sim->report.images++;
    n->sim->report.catchups += db->copy.located;
    trace(n->sim, n->number + 1, "image", number, from->number + 1,
          its->copy.at.position.txid);
    file_become(f, &from->files[number].now);
    f->damaged = false;
    f->n_before = 0; /* an image is synced before it counts */
    db->repaired_us = n->sim->now_us;
    file_position_applied(db, &its->copy.at.position, its->copy.at.checksum,
                          its->copy.at.pages);
    pending_drop(db, db->copy.at.position.txid);
    db->copy.kind = FILE_WAL;
    db->copy.scanned = false;
    db->apply = NULL;
    db->in_place = false;
    database_become(db, DB_OPENING);
    faults_moment(n);
}

static void on_job(struct sim *s, void *data)
{
    struct file_job *j = data;
    struct database *db;

    (void)s;
    if (j->node->life != j->life || j->node->dying) {
        return;
    }
    db = node_db(j->node, j->db);
    db->job = NULL;
    if (j->kind == JOB_OPEN) {
        opened(j->node, j->db);
    } else if (j->kind == JOB_BATCH) {
        appended(j->node, j->db);
    } else {
        fetched(j->node, j->db);
    }
    node_wake(&j->node->node, db);
}

/* ---- in place of node/copy/applier.c and node/image_*.c
 * ----------------------- */

void applier_open(struct node *node, struct database *db, bool convert)
{
    unsigned number;
    struct sim_node *n = owner_of(db, &number);

    (void)node;
    (void)convert;
    start_job(n, number, JOB_OPEN, draw(n->sim, 20 * MS));
}

/* Is there anything but the one that its session is publishing itself? */
static bool must_append(const struct database *db)
{
    const struct proposal *p = db->proposal;
    const struct list *last = db->copy.pending.prev;

    return !list_empty(&db->copy.pending) && !file_position_behind(db) &&
           (p == NULL || !p->accepted ||
            LIST_ENTRY(last, struct pending, link)->position.txid !=
                p->position.txid);
}

static void append_now_or_soon(struct sim_node *n, unsigned number)
{
    if (chance(n->sim, 1, 2) || chain_is_written(node_db(n, number))) {
        appended(n, number); /* small ones are written at once */
        node_wake(&n->node, node_db(n, number));
    } else {
        start_job(n, number, JOB_BATCH, draw(n->sim, 5 * MS));
    }
}

void applier_step(struct node *node, struct database *db)
{
    unsigned number;
    struct sim_node *n = owner_of(db, &number);
    uint64_t now = db->env->now_us(db->env->data);

    db->node_waits = file_position_behind(db);
    if (copy_is_busy(db) || (!db->copy.stale && !must_append(db))) {
        return;
    }
    if (now < db->job_not_before_us) {
        db->env->wake_after(db->env->data, db, db->job_not_before_us - now);
    } else if (!slot_claim(db)) {
        db->node_waits = true;
    } else if (db->copy.stale) {
        applier_open(node, db, false);
    } else {
        append_now_or_soon(n, number);
    }
}

/* What an image replaces, and was part of the cluster, is kept aside. */
void file_is_replaced(struct database *db)
{
    unsigned number;
    struct sim_node *n = owner_of(db, &number);

    if (db->copy.record.member && db->copy.kind != FILE_MISSING &&
        !db->in_place) {
        check_aside(n, number);
    }
}

void image_fetch_step(struct node *node, struct database *db)
{
    unsigned number;
    struct sim_node *n = owner_of(db, &number);

    (void)node;
    if (db->copy.state == DB_FETCHING && !copy_is_busy(db)) {
        start_job(n, number, JOB_FETCH, draw_between(n->sim, 10 * MS, SECOND));
    }
}

/* By before_forgetting.c, from the pool. */
int apply_sync(struct apply *a)
{
    struct file *f = (struct file *)(void *)a;

    sim_now->report.syncs++;
    if (chance(sim_now, 1, 50) && sim_now->faulty) {
        return ERR_IO;
    }
    if (sim_now->plan.mutant != MUTANT_NO_SYNC) {
        f->n_before = 0;
    }
    f->left_unsynced = false;
    return 0;
}

/* ---- in place of vfs/ ---------------------------------------------------- */

int file_classify(const char *path, enum file_kind *kind, uint32_t *page_size)
{
    unsigned place;
    const struct file *f = file_at(path, &place);

    *kind = f->now.pages == 0 ? FILE_MISSING : FILE_WAL;
    *page_size = f->now.pages == 0 ? 0 : SIM_PAGE;
    return 0;
}

int apply_close(struct apply *a, bool checkpoint)
{
    return checkpoint ? apply_sync(a) : 0;
}

enum paths_are rescue_look(const struct apply *a)
{
    (void)a;
    return PATHS_OURS;
}

void rescue_clear(const struct apply *a)
{
    (void)a;
}

void apply_expect(struct apply *a, const struct wal_state *state)
{
    (void)a;
    (void)state;
}
