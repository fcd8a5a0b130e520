/* What must hold at every step of a run.
 *
 * Raft: one leader in a term; two logs that have an entry of the same index and
 * term are equal up to it (Raft paper, section 5.3); what one node applied at
 * an index, every node applies there, for ever.
 *
 * The databases: model.c reads the same entries as the nodes do and is
 * independent of replication/fsm/state_machine.c. Every node's machine must
 * stand where the model stood after the same entry, every file must hold what
 * the model held at the file's position, and what sessions were told must be
 * what the model knows. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "node/core/group_state.h"
#include "replication/commit/slot_kept.h"
#include "tests/sim/check.h"
#include "tests/sim/guest.h"
#include "wire/snapshot.h"

#define FNV(a, b) ((a)*0x100000001b3ull ^ (b))

/* Sessions count from 1 in each database, so a token names an attempt only
 * together with its database. */
uint64_t token_key(const struct model_db *m, const struct token *t)
{
    return XXH3_64bits_withSeed(t, sizeof *t,
                                XXH3_64bits(&m->uuid, sizeof m->uuid));
}

/* ---- Raft ---------------------------------------------------------------- */

void check_leader(struct sim_node *n, unsigned group, uint64_t term)
{
    struct check *c = n->sim->check;
    bool is_new;
    uint64_t *leader = map_at(&c->leaders, FNV(group + 1, term), &is_new);

    if (!is_new && *leader != n->number + 1) {
        violation(n->sim,
                  "two leaders of group %u in term %" PRIu64 ": nodes %" PRIu64
                  " and %u",
                  group, term, *leader, n->number + 1);
    }
    *leader = n->number + 1;
    if (is_new &&
        n->sim->plan.members) { /* not one that has given up a transfer */
        check_elected(n, group, term);
    }
}

void check_written(struct sim_node *n, unsigned group, uint64_t index,
                   uint64_t before, const struct raft_entry *e)
{
    struct check *c = n->sim->check;
    uint64_t name[3] = {group, index, e->term};
    uint64_t content[3] = {before, e->type,
                           XXH3_64bits(e->buf.base, e->buf.len)};
    uint64_t hash = XXH3_64bits(content, sizeof content), *known;
    bool is_new;

    if (exempt(n->sim, EXEMPT_UNSTORED_TERM,
               n->leads[group] == e->term &&
                   e->term > n->disk.groups[group].term)) {
        return;
    }
    known = map_at(&c->written, XXH3_64bits(name, sizeof name), &is_new);
    if (!is_new && *known != hash) {
        violation(n->sim,
                  "two entries of group %u have index %" PRIu64
                  " and term %llu (node %u)",
                  group, index, e->term, n->number + 1);
    }
    *known = hash;
    /* The core does not set the bytes of a barrier. */
    trace(n->sim, n->number + 1, "write", group * 1000000 + index, e->term,
          e->type == RAFT_COMMAND ? hash : before);
}

/* ---- what is applied ----------------------------------------------------- */

static struct applied *applied_at(struct check *c, unsigned group,
                                  uint64_t index)
{
    struct log *l = &c->logs[group];

    while (index >= l->cap) {
        size_t cap = l->cap == 0 ? 1024 : 2 * l->cap;
        l->entries = must_grow(l->entries, cap * sizeof *l->entries);
        memset(l->entries + l->cap, 0, (cap - l->cap) * sizeof *l->entries);
        l->cap = cap;
    }
    return &l->entries[index];
}

/* The index of the last one that somebody applied before `index`; 0: none.
 * Others are the core's own: barriers. */
static uint64_t last_before(struct check *c, unsigned group, uint64_t index)
{
    while (--index > 0 && applied_at(c, group, index)->hash == 0) {
    }
    return index;
}

void check_apply(struct sim_node *n, unsigned group, uint64_t index,
                 const void *bytes, size_t len)
{
    struct check *c = n->sim->check;
    struct applied *a = applied_at(c, group, index);
    uint64_t hash = XXH3_64bits(bytes, len) | 1;

    if (index <= n->applied[group]) {
        violation(n->sim, "node %u applies entry %" PRIu64 " of group %u again",
                  n->number + 1, index, group);
    }
    if (last_before(c, group, index) > n->applied[group]) {
        violation(n->sim,
                  "node %u applies entry %" PRIu64
                  " of group %u, but not all before it",
                  n->number + 1, index, group);
    }
    n->applied[group] = index;
    if (a->hash == 0 && index < c->logs[group].last) {
        violation(n->sim,
                  "node %u applies entry %" PRIu64
                  " of group %u, which others passed over",
                  n->number + 1, index, group);
    } else if (a->hash == 0) {
        a->hash = hash;
        c->logs[group].last = index;
        c->index = index;
        model_apply(n->sim, group, bytes, len);
        a->dbs = model_hash_group(c, group);
        n->sim->report.entries++;
    } else if (a->hash != hash) {
        violation(n->sim,
                  "node %u applies another entry %" PRIu64
                  " of group %u than was committed",
                  n->number + 1, index, group);
    }
}

/* The node's machine has read the same entries as the model had then: it has
 * the same databases, under the same names, at the same positions. */
void check_applied(struct sim_node *n, unsigned group, uint64_t index)
{
    const struct machine *machine = &n->node.group[group].machine;
    uint64_t hash = 0;

    for (struct list *l = machine->dbs.next; l != &machine->dbs; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        hash += model_hash(m->name, &m->uuid, &m->position, m->checksum,
                           m->pages, m->frozen);
        check_disks_shown(n->sim, m);
    }
    if (hash != applied_at(n->sim->check, group, index)->dbs) {
        violation(n->sim,
                  "node %u: after entry %" PRIu64
                  " of group %u its databases are not what the log says",
                  n->number + 1, index, group);
    }
}

/* ---- snapshots ----------------------------------------------------------- */

void check_restored(struct sim_node *n, unsigned group, uint64_t index)
{
    uint64_t last = last_before(n->sim->check, group, index + 1);

    trace(n->sim, n->number + 1, "restored", group, index, last);
    if (index <= n->applied[group]) {
        violation(n->sim,
                  "node %u goes back in group %u: from %" PRIu64 " to %" PRIu64,
                  n->number + 1, group, n->applied[group], index);
    }
    n->applied[group] = index;
    if (last > 0) {
        check_applied(n, group, last);
    }
}

/* Is it the database at this transaction or a later one? */
static bool is_since(const struct model_db *m, const struct file_state *f,
                     uint64_t txid)
{
    for (uint64_t i = m->position.txid + 1; i-- > txid;) {
        if (m->states[i].sum == f->sum && m->states[i].pages == f->pages) {
            return true;
        }
    }
    return false;
}

bool check_is_a_state(struct sim *s, unsigned db, const struct file_state *f)
{
    for (unsigned i = 0; i < s->check->n_dbs; i++) {
        if (s->check->dbs[i]->place == db && is_since(s->check->dbs[i], f, 0)) {
            return true;
        }
    }
    return false;
}

static unsigned count_synced(const struct sim *s, const struct model_db *m,
                             uint64_t txid)
{
    unsigned count = 0;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        count += m->synced[i] >= txid;
    }
    return count;
}

/* A node may leave its file behind if two other files have the transaction. One
 * is enough if the file and the log were no copy of the database before, and
 * none is needed if the log drops no transaction of that database. */
static bool may_be_left(const struct sim_node *n, const struct model_db *m,
                        const struct database *db, uint64_t txid)
{
    uint64_t before = m->compacted[n->number];
    bool is_cut_off = db->copy.located ? db->copy.at.position.txid < before
                                       : db->copy.state == DB_FETCHING;

    return txid == before ||
           count_synced(n->sim, m, txid) >= (is_cut_off ? 1u : 2u);
}

/* What the log has forgotten is in the file, also after a power cut. A snapshot
 * that a peer sent is newer than the file. */
static void check_file_kept(struct sim_node *n, unsigned group, uint64_t index,
                            const struct snapshot_db *d, bool received)
{
    const struct model_db *m = model_find(n->sim->check, &d->db);
    const struct database *db = node_db(n, m->place);
    struct file *f = &n->files[m->place];
    uint64_t txid = d->position.txid;
    bool kept = is_since(m, file_synced(f), txid);
    /* What has left the group is where it went, in the files of a majority. A
     * file that is being detached does not follow its database to this group.
     */
    bool moved = !m->in[group].here || m->in[group].frozen ||
                 index < m->in[group].arrived ||
                 (db != NULL && copy_is_leaving(db) && db->group != group);

    f->excused = received     ? EXEMPT_REPLACED_LOG
                 : moved      ? EXEMPT_MOVED_DATABASE
                 : db == NULL ? f->excused /* See files_note_unlink(). */
                              : EXEMPT_NONE;
    if (received || moved || db == NULL || db->m == NULL ||
        !uuid_equal(&n->kept[group][m->place], &d->db) ||
        !uuid_equal(&db->m->uuid, &d->db)) {
        return; /* it does not keep it, or not yet */
    }
    if (db->forgetting.note && may_be_left(n, m, db, txid)) {
        f->excused = db->copy.located ? EXEMPT_NONE : EXEMPT_LEFT_BEHIND;
        return;
    }
    /* The log never had the imported content that a node is still fetching. */
    if (!kept &&
        (txid > 0 ||
         (m->states[0].pages > 0 && db->copy.state != DB_FETCHING)) &&
        !exempt(n->sim, EXEMPT_TAMPERED, f->tampered)) {
        violation(n->sim,
                  "node %u db %u: its log forgets up to %" PRIu64
                  " what its file may lose",
                  n->number + 1, m->place, txid);
    }
}

/* A peer's snapshot replaces the entries that could identify a file that the
 * node has not located yet, also if its database has left the group since. */
static void excuse_unread_files(struct sim_node *n)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        const struct database *db = node_db(n, i);

        if (db != NULL && !db->copy.located) {
            n->files[i].excused = EXEMPT_REPLACED_LOG;
        }
    }
}

/* A shard does not keep its log for a file that cannot be opened or written,
 * once that file's database has moved to another shard. */
static void excuse_moved_files(struct sim_node *n, unsigned group)
{
    const struct check *c = n->sim->check;

    for (unsigned i = 0; i < c->n_dbs; i++) {
        const struct model_db *m = c->dbs[i];
        const struct database *db;

        if (!m->in[group].has_left && !m->in[group].frozen) {
            continue;
        }
        db = node_db(n, m->place);
        if (db != NULL && db->group != group &&
            (db->copy.blocked == BLOCKED_DISK_FULL ||
             (db->copy.state == DB_OPENING &&
              db->copy.blocked != BLOCKED_NONE))) {
            n->files[m->place].excused = EXEMPT_MOVED_WHILE_BLOCKED;
        }
    }
}

void check_snapshot(struct sim_node *n, unsigned group,
                    const struct store_snapshot *s, bool received)
{
    struct check *c = n->sim->check;
    uint64_t last = last_before(c, group, s->index + 1);
    uint64_t hash = 0;
    struct snapshot_head h;
    struct snapshot_db d;
    struct unpack u;

    trace(n->sim, n->number + 1, "snapshot", group, s->index, received);
    n->sim->report.snapshots += !received;
    n->sim->report.installs += received;
    if (snapshot_check(s->data, s->data_len) != 0) {
        violation(n->sim, "node %u stores a snapshot that does not parse",
                  n->number + 1);
        return;
    }
    if (received) {
        excuse_unread_files(n);
    } else {
        excuse_moved_files(n, group);
    }
    snapshot_begin(&u, s->data, s->data_len, &h);
    for (uint32_t i = 0; i < h.n_dbs; i++) {
        snapshot_next(&u, &d);
        hash += model_hash(d.name, &d.db, &d.position, d.checksum, d.pages,
                           h.moves.active && uuid_equal(&h.moves.db, &d.db));
        check_file_kept(n, group, s->index, &d, received);
        check_disks_compacted(n, &d.db, d.position.txid);
        model_find(c, &d.db)->compacted[n->number] = d.position.txid;
    }
    if (hash != applied_at(c, group, last)->dbs) {
        violation(n->sim,
                  "node %u: the snapshot at entry %" PRIu64
                  " of group %u has other databases than the log had",
                  n->number + 1, s->index, group);
    }
}

/* A node that starts must find the state of its file in its log. */
void check_aside(struct sim_node *n, unsigned db)
{
    struct sim *s = n->sim;
    struct file *f = &n->files[db];
    uint64_t sum = file_now(f)->sum;

    trace(s, n->number + 1, "aside", db, f->excused != EXEMPT_NONE, 0);
    s->report.asides++;
    if (f->excused_sum == sum || exempt(s, f->excused, true)) {
        f->excused_sum = sum; /* A restart can interrupt the fetch. */
    } else if (s->plan.mutant != MUTANT_NO_NOTE &&
               !exempt(s, EXEMPT_TAMPERED, f->tampered) &&
               !exempt(s, EXEMPT_FAILED_SYNC, f->left_unsynced) &&
               !exempt(s, EXEMPT_REORDERED, !s->net.orderly)) {
        violation(n->sim,
                  "node %u db %u: its file holds what its log does not know",
                  n->number + 1, db);
    }
}

/* Only the file of a dropped database is saved as dropped, whatever the name of
 * that database had been. */
void check_put_aside(struct sim_node *n, unsigned db,
                     const struct file_state *content)
{
    const struct check *c = n->sim->check;
    const struct file *f = &n->files[db];
    bool dropped = false, kept = false;

    trace(n->sim, n->number + 1, "put_aside", db, content->sum, 0);
    for (unsigned i = 0; i < c->n_dbs; i++) {
        const struct model_db *m = c->dbs[i];
        if (m->place == db && is_since(m, content, 0)) {
            dropped = dropped || m->dropped;
            kept = kept || !m->dropped;
        }
    }
    n->sim->report.put_aside++;
    n->files[db].aside = *content;
    if (!dropped && content->pages > 0 &&
        !exempt(n->sim, EXEMPT_TAMPERED, f->tampered) &&
        !exempt(n->sim, EXEMPT_ATTACHED_AFTER_DROP,
                !kept && f->attached_when_full == content->sum)) {
        violation(n->sim, "node %u db %u: a file is put aside that %s dropped",
                  n->number + 1, db,
                  kept ? "is that of a database not" : "was never");
    }
}

/* ---- what sessions are told ---------------------------------------------- */

const char *check_name(struct sim *s, unsigned db)
{
    const struct model_db *m = model_at(s->check, db);

    for (unsigned i = 0; m != NULL && i < SIM_SHARDS; i++) {
        if (m->in[i].here && !m->in[i].frozen) {
            return m->in[i].name;
        }
    }
    return m == NULL ? NULL : "";
}

unsigned check_content(struct sim *s, const struct database *db)
{
    const struct check *c = s->check;

    for (unsigned i = c->n_dbs; db->m != NULL && i > 0; i--) {
        if (uuid_equal(&c->dbs[i - 1]->uuid, &db->m->uuid)) {
            return i;
        }
    }
    return 0;
}

static struct model_db *content_of(struct sim *s, unsigned content)
{
    return content == 0 ? NULL : s->check->dbs[content - 1];
}

uint64_t check_acknowledged(struct sim *s, unsigned db, unsigned *content)
{
    const struct check *c = s->check;
    const struct model_db *m = model_at(c, db);

    for (*content = c->n_dbs; *content > 0 && c->dbs[*content - 1] != m;) {
        --*content;
    }
    return m == NULL ? 0 : m->acknowledged;
}

/* Returns true if the session sees that state, or a fault has changed its file.
 */
static bool sees(const struct guest *g, const struct model_state *state)
{
    const struct file_state *seen = program_sees(&g->program);

    return (seen->pages == state->pages && seen->sum == state->sum) ||
           exempt(g->node->sim, EXEMPT_TAMPERED, !guest_is_intact(g));
}

void check_granted(const struct guest *g, uint64_t least)
{
    struct sim_node *n = g->node;
    const struct position *p = &g->base;
    const struct model_state *state =
        model_state(content_of(n->sim, g->content), p->txid);
    unsigned db = g->db;

    if (state == NULL || !position_equal(&state->position, p)) {
        violation(n->sim, "node %u db %u: a turn at an unknown position",
                  n->number + 1, db);
    } else if (!sees(g, state)) {
        violation(n->sim,
                  "node %u db %u: a turn at %" PRIu64
                  ", but the file does not hold that state",
                  n->number + 1, db, p->txid);
    } else if (p->txid < least &&
               !exempt(n->sim, EXEMPT_FORGED_LEASE, n->sim->forges)) {
        violation(n->sim,
                  "node %u db %u: a stale turn at %" PRIu64 ", when %" PRIu64
                  " was acknowledged before",
                  n->number + 1, db, p->txid, least);
    }
}

void check_published(const struct guest *g)
{
    struct sim *s = g->node->sim;
    const struct model_state *state =
        model_state(content_of(s, g->content), g->base.txid);

    if (state == NULL || !sees(g, state)) {
        violation(
            s, "node %u db %u: readers see what was not committed at %" PRIu64,
            g->node->number + 1, g->db, g->base.txid);
    }
}

void check_committed(struct sim_node *n, unsigned content,
                     const struct token *t, const struct position *p)
{
    struct model_db *m = content_of(n->sim, content);
    unsigned db = m->place;
    uint64_t txid = map_get(&n->sim->check->accepted, token_key(m, t));
    const struct model_state *state = model_state(m, p->txid);

    trace(n->sim, n->number + 1, "committed", db, p->txid, t->sequence);
    if (txid == 0) {
        violation(n->sim,
                  "node %u db %u: COMMITTED for a transaction that is not in "
                  "the log",
                  n->number + 1, db);
    } else if (txid != p->txid || state == NULL ||
               !position_equal(&state->position, p)) {
        violation(n->sim,
                  "node %u db %u: COMMITTED at %" PRIu64
                  ", the log has it at "
                  "%" PRIu64,
                  n->number + 1, db, p->txid, txid);
    } else if (txid > m->acknowledged) {
        m->acknowledged = txid;
    }
}

void check_chained(const struct guest *g, const struct position *p)
{
    struct sim *s = g->node->sim;
    const struct model_state *state =
        model_state(content_of(s, g->content), p->txid);

    if (state == NULL ||
        ((state->sum != file_sum(&g->next) || state->pages != g->next.pages) &&
         !exempt(s, EXEMPT_TAMPERED, !guest_is_intact(g)))) {
        violation(s, "node %u: a chained session has seen what never was",
                  g->node->number + 1);
    }
}

bool check_is_dropped(const struct guest *g)
{
    const struct model_db *m = content_of(g->node->sim, g->content);

    return m != NULL && m->dropped;
}

bool check_imported_since(const struct guest *g, uint64_t txid)
{
    return content_of(g->node->sim, g->content)->imported > txid;
}

void check_failed(struct sim_node *n, unsigned content, const struct token *t)
{
    struct check *c = n->sim->check;
    uint64_t key = token_key(content_of(n->sim, content), t);
    bool is_new;

    trace(n->sim, n->number + 1, "failed", t->session, t->sequence, 0);
    if (map_get(&c->accepted, key) != 0) {
        violation(n->sim,
                  "node %u: a commit that was told to have failed is "
                  "in the log (session %" PRIu64 ", %" PRIu64 ")",
                  n->number + 1, t->session, t->sequence);
    }
    *map_at(&c->failed, key, &is_new) = 1;
}

/* ---- nodes --------------------------------------------------------------- */

static void check_db(struct sim_node *n, unsigned i)
{
    const struct database *db = node_db(n, i);
    struct file *f = &n->files[i];
    const struct model_state *state;

    if (db == NULL || copy_is_leaving(db) || !db->copy.located ||
        !db->copy.scanned || copy_is_busy(db) || db->copy.stale ||
        db->m == NULL || !slot_is_free(db) || f->writers > 0) {
        return; /* somebody may be writing */
    }
    if (db->apply == NULL &&
        is_since(model_find(n->sim->check, &db->m->uuid), file_now(f),
                 db->copy.at.position.txid + 1)) {
        return; /* A session of an earlier life has created the file. */
    }
    state = model_state(model_find(n->sim->check, &db->m->uuid),
                        db->copy.at.position.txid);
    if (state == NULL ||
        !position_equal(&state->position, &db->copy.at.position)) {
        violation(n->sim,
                  "node %u db %u: its file is at a position that "
                  "never was",
                  n->number + 1, i);
    } else if ((file_now(f)->sum != state->sum ||
                file_now(f)->pages != state->pages) &&
               !exempt(n->sim, EXEMPT_TAMPERED, f->tampered)) {
        violation(n->sim,
                  "node %u db %u: its file at %" PRIu64
                  " differs from the "
                  "others",
                  n->number + 1, i, db->copy.at.position.txid);
    } else if (db->checksum.sum != state->sum) {
        violation(n->sim, "node %u db %u: a wrong checksum at %" PRIu64,
                  n->number + 1, i, db->copy.at.position.txid);
    }
}

void check_node(struct sim_node *n)
{
    if (n->dying || !n->alive) {
        return;
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        check_db(n, i);
    }

    if (n->sim->plan.members) {
        check_members(n);
    }
}

/* ---- the whole ----------------------------------------------------------- */

uint64_t check_txid(struct sim *s, unsigned db)
{
    const struct model_db *m = model_at(s->check, db);

    return m == NULL ? 0 : m->position.txid;
}

uint64_t check_entries(struct sim *s)
{
    return s->report.entries;
}

static void forget(struct map *m)
{
    free(m->slots);
    memset(m, 0, sizeof *m);
}

void check_put_back(struct sim *s, const uint64_t upto[SIM_SHARDS])
{
    struct check *c = s->check;

    forget(&c->leaders);
    forget(&c->written);
    forget(&c->votes);
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        struct log *l = &c->logs[i];
        for (uint64_t k = upto[i] + 1; k < l->cap; k++) {
            l->entries[k] = (struct applied){0};
        }
        l->last = l->last < upto[i] ? l->last : upto[i];
        c->confs[i].index = 0;
    }
}

struct check *check_new(void)
{
    return must_alloc(sizeof(struct check));
}

void check_free(struct check *c)
{
    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        free(c->logs[i].entries);
    }
    free(c->leaders.slots);
    free(c->written.slots);
    free(c->accepted.slots);
    free(c->failed.slots);
    free(c->votes.slots);
    free(c->answers.absent.slots);
    free(c->imports.slots);
    free(c->singleton.predecessors.slots);
    free(c->singleton.succeeded.slots);
    free(c->singleton.writers.slots);
    free(c->singleton.origins.slots);
    free(c->singleton.uploads.slots);
    check_files_free(c);
    model_free(c);
    free(c);
}
