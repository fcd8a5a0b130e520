/* When all stores are old copies.
 *
 * A node that was restored from a backup has forgotten what it had voted for
 * and acknowledged. A majority that counts it may lack what was committed, so
 * its peers refuse it (members.c). When that leaves no majority at all, but
 * every member is there, the best log that still exists can be found, since all
 * of them can be compared:
 *
 *   1. Who is stuck so tells all others, and where its logs end.
 *   2. Once all others have said that they are stuck as well, it freezes:
 *      durably, its logs do not change any more in this cluster.
 *   3. Once it knows that all have frozen, it belongs to a new cluster, and
 *      starts again. The new id is made of what all have said, and so is the
 *      floor: in each group the end of the best log, by Raft's own order.
 *
 * Each does so for itself, whenever it comes to it; what is frozen is the same
 * for all. A replica may have the best log: then it is made a voter, as the
 * next entry of that log, until it has led (membership.c).
 *
 * Then everything is as ever, but for one rule: a log that is less up to date
 * than the floor gets no vote, and its node does not stand. So the first leader
 * has the best log, and all later ones have what it had.
 *
 * Why nothing is lost that a present disk has as committed: whoever leads in
 * the new cluster has a log that was compared with all. Why there are no two
 * histories: nodes of different clusters refuse each other, a node is in one of
 * them, and it comes to the new one only by the consent of every member. A
 * living majority never consents, since it is not stuck.
 *
 * Some old copies could be a majority by themselves, since their backups are of
 * one moment. While others are there that know more, they stand back for a
 * while, so that all are compared. If they have a leader by then, they have a
 * history of their own, and stay apart. */
#include "consensus/unanimous.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "wire/raft_message.h"

/* Members of whom no log here knows may be about to connect. */
#define PATIENCE_MS 3000u
#define STRANGER_MS 60000u
#define SAY_MS 1000u
/* Time enough for all to agree. */
#define STAND_BACK_MS 30000u

struct heard {
    struct standing standing;
    uint64_t ms;
};

struct note {
    struct store_write write;
    struct buf bytes;
};

struct unanimous {
    /* As it was written down, in this cluster or in the one before; id 0:
     * never. Not frozen: this node never takes part (unanimous_is_apart). */
    struct standing own;
    struct standing floor; /* its cluster is the one that it counts in */
    bool durable, over;    /* is `own`; the new cluster is on its way */
    struct heard heard[NODES_MAX]; /* by slot of the member */
    uint64_t stuck_ms, stranger_ms, said_ms, told_ms; /* 0: not */
    struct note own_note, floor_note;
    struct store_write cluster, peers[NODES_MAX];
};

/* ---- how the others stand ------------------------------------------------ */

static bool is_of_now(const struct groups *g, const struct standing *s)
{
    return s->id != 0 && uuid_equal(&s->cluster, &g->identity.cluster);
}

/* Of the same members, who is also frozen, or at least stuck? */
static bool agrees(const struct groups *g, const struct member *m,
                   const struct standing *own)
{
    const struct heard *h = &g->unanimous->heard[m - g->members];

    return h->standing.id == m->id && is_of_now(g, &h->standing) &&
           h->standing.members == own->members && h->standing.n == own->n &&
           (!m->known || uuid_equal(&h->standing.store, &m->store.store)) &&
           (h->standing.frozen || (!own->frozen && h->standing.stuck &&
                                   groups_now(g) - h->ms < UNANIMOUS_FRESH_MS));
}

static bool all_agree(const struct groups *g, const struct standing *own)
{
    unsigned members = 0, agree = 0;

    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        members += m->id != 0;
        agree += m->id != 0 && (m->self || agrees(g, m, own));
    }
    return agree >= unanimous_needed(members);
}

void unanimous_told(void *data, const void *bytes, size_t len)
{
    struct groups *g = data;
    static struct standing said;
    struct member *m;

    if (g->state != GROUPS_RUNNING || standing_decode(bytes, len, &said) != 0) {
        return;
    }
    m = groups_member(g, said.id);
    if (m != NULL && !m->self) {
        if (uuid_is_none(&g->identity.cluster) && m->known &&
            uuid_equal(&m->store.store, &said.store)) {
            groups_set_cluster(g, &said.cluster); /* too old to know it */
        }
        m->compares = true;
        g->unanimous->heard[m - g->members] =
            (struct heard){.standing = said, .ms = groups_now(g)};
    }
}

void unanimous_note_stranger(struct groups *g)
{
    g->unanimous->stranger_ms = groups_now(g);
}

bool unanimous_heard_stranger(const struct groups *g)
{
    uint64_t ms = g->unanimous->stranger_ms;

    return ms != 0 && groups_now(g) - ms < STRANGER_MS;
}

/* ---- what is written down ------------------------------------------------ */

static void write_down(struct groups *g, struct note *note, const char *key,
                       const struct standing *s,
                       void (*done)(struct store_write *write))
{
    buf_reset(&note->bytes);
    standing_encode(s, &note->bytes);
    note->write = (struct store_write){.kind = STORE_NOTE,
                                       .key = key,
                                       .bytes = note->bytes.data,
                                       .len = note->bytes.len,
                                       .done = done,
                                       .data = g};
    store_push(g->store, &note->write);
}

static int read_back(struct groups *g, const char *key, struct standing *out,
                     char *why, size_t size)
{
    struct buf bytes;
    int rv;

    buf_init(&bytes, PACKET_BYTES_MAX);
    rv = store_note(g->store, key, &bytes);
    if (rv == 0 && bytes.len > 0) {
        rv = standing_decode(bytes.data, bytes.len, out);
    }
    if (rv != 0) {
        snprintf(why, size, "cannot read `%s` in store.db: %s", key,
                 err_str(rv));
    }
    buf_close(&bytes);
    return rv;
}

static void written(struct store_write *write)
{
    (void)write;
}

static bool has_leader(const struct groups *g)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        if (g->groups[i]->leader != 0) {
            return true;
        }
    }
    return false;
}

void unanimous_told_old(struct groups *g)
{
    struct unanimous *u = g->unanimous;

    if (u->told_ms == 0) {
        u->told_ms = groups_now(g);
    }
    if (has_leader(g) && !is_of_now(g, &u->own) &&
        !uuid_is_none(&g->identity.cluster)) {
        unanimous_look(g, false, &u->own);
        write_down(g, &u->own_note, STORE_STANDING, &u->own, written);
    }
}

bool unanimous_stands_back(const struct groups *g)
{
    uint64_t ms = g->unanimous->told_ms;

    return unanimous_is_frozen(g) ||
           (ms != 0 && groups_now(g) - ms < STAND_BACK_MS && !has_leader(g) &&
            !unanimous_is_apart(g));
}

bool unanimous_is_apart(const struct groups *g)
{
    return !g->unanimous->own.frozen && is_of_now(g, &g->unanimous->own);
}

/* ---- step by step -------------------------------------------------------- */

static void own_written(struct store_write *write)
{
    struct groups *g = write->data;

    g->unanimous->durable = !store_failed(g->store);
}

static void freeze(struct groups *g)
{
    struct unanimous *u = g->unanimous;
    struct uuid mark;

    if (uuid_random(&mark) != 0) {
        return; /* it is tried again */
    }
    unanimous_look(g, true, &u->own);
    u->own.frozen = true;
    u->own.mark = mark;
    log_warn("old_copies",
             "why=\"all nodes were restored from backups. They compare their "
             "logs and continue with the newest\"");
    write_down(g, &u->own_note, STORE_STANDING, &u->own, own_written);
}

static void begun(struct store_write *write)
{
    struct groups *g = write->data;

    if (!store_failed(g->store) && g->state == GROUPS_RUNNING) {
        g->options.again(g->options.node);
    }
}

/* Any start of the others is welcome in the new cluster: who comes with an
 * older store still belongs to the old one. */
static void forget_starts(struct groups *g)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        struct store_write *write = &g->unanimous->peers[i];
        if (m->id != 0 && m->known) {
            *write = (struct store_write){
                .kind = STORE_PEER,
                .peer = {.node_id = m->id, .store = m->store.store},
                .done = written};
            store_push(g->store, write);
        }
    }
}

static int by_id(const void *a, const void *b)
{
    const struct standing *const *x = a, *const *y = b;

    return ((*x)->id > (*y)->id) - ((*x)->id < (*y)->id);
}

/* Sorted; returns how many. */
static unsigned gather(struct groups *g, const struct standing **all)
{
    const struct unanimous *u = g->unanimous;
    unsigned n = 1;

    all[0] = &u->own;
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->id != 0 && !m->self && agrees(g, m, &u->own)) {
            all[n++] = &u->heard[i].standing;
        }
    }
    qsort(all, n, sizeof *all, by_id);
    return n;
}

/* All in one transaction, as it is pushed in one turn of the loop. */
static void begin_anew(struct groups *g)
{
    struct unanimous *u = g->unanimous;
    const struct standing *all[NODES_MAX];
    char text[UUID_TEXT_BYTES];
    unsigned n = gather(g, all);

    unanimous_decide(all, n, &u->floor);
    for (uint32_t i = 0; i < u->floor.n; i++) {
        unanimous_let_vote(g->groups[i], all, n, &u->floor.ends[i]);
    }
    u->over = true;
    uuid_text(&u->floor.cluster, text);
    log_warn("begins_anew",
             "cluster=%s why=\"commits after the backups are lost, unless some "
             "disk still has them\"",
             text);
    write_down(g, &u->floor_note, STORE_FLOOR, &u->floor, written);
    forget_starts(g);
    repair_record_end(g); /* The floor protects the best log from now on. */
    u->cluster = (struct store_write){.kind = STORE_CLUSTER,
                                      .cluster = u->floor.cluster,
                                      .done = begun,
                                      .data = g};
    store_push(g->store, &u->cluster);
}

static void disconnect(struct groups *g)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].up) {
            transport_drop(g->transport, g->members[i].id);
        }
    }
}

/* To whom we are connected; the others hear it in a handshake. */
static void tell(struct groups *g)
{
    struct buf out;

    g->unanimous->said_ms = groups_now(g);
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        buf_init(&out, PACKET_BYTES_MAX);
        if (m->ready) {
            unanimous_say(g, m->id, &out);
        }
        if (out.len > 0) {
            transport_send(g->transport, m->id, PACKET_STANDING, 0, out.data,
                           out.len);
        }
        buf_close(&out);
    }
}

void unanimous_tick(struct groups *g)
{
    struct unanimous *u = g->unanimous;
    uint64_t now = groups_now(g);
    bool frozen = unanimous_is_frozen(g);
    static struct standing own;

    if (u->over || g->state != GROUPS_RUNNING) {
        return;
    }
    if (unanimous_stands_back(g)) {
        disconnect(g);
    }
    if (!frozen && !unanimous_is_stuck(g)) {
        u->stuck_ms = 0;
        return;
    }
    if (now - u->said_ms >= SAY_MS) {
        tell(g);
    }
    if (frozen) {
        if (u->durable && all_agree(g, &u->own)) {
            begin_anew(g);
        }
    } else if (u->stuck_ms == 0) {
        u->stuck_ms = now;
    } else if (now - u->stuck_ms >= PATIENCE_MS) {
        unanimous_look(g, true, &own);
        if (all_agree(g, &own)) {
            freeze(g);
        }
    }
}

/* ---- the cores ----------------------------------------------------------- */

bool unanimous_is_frozen(const struct groups *g)
{
    return g->unanimous->own.frozen && is_of_now(g, &g->unanimous->own);
}

static bool is_below(const struct group *g, const struct log_end *end)
{
    const struct standing *floor = &g->all->unanimous->floor;

    return is_of_now(g->all, floor) && g->number < floor->n &&
           log_end_before(end, &floor->ends[g->number]);
}

bool unanimous_lets_in(const struct group *g, const struct raft_message *m)
{
    struct log_end end = unanimous_end(g);

    if (unanimous_is_frozen(g->all)) {
        return false;
    }
    if (m->type == RAFT_REQUEST_VOTE) {
        end.term = m->request_vote.last_log_term;
        end.index = m->request_vote.last_log_index;
    }
    return (m->type != RAFT_REQUEST_VOTE && m->type != RAFT_TIMEOUT_NOW) ||
           !is_below(g, &end);
}

void unanimous_hold_back(struct group *g)
{
    struct log_end end = unanimous_end(g);

    if (is_below(g, &end)) {
        core_hold_back(g->core);
    }
}

/* ---- what is said -------------------------------------------------------- */

/* Who has gone on still tells how it stood, but only whom it has not met since:
 * that one may not have heard it yet. */
void unanimous_say(void *data, uint64_t peer, struct buf *out)
{
    const struct groups *g = data;
    const struct unanimous *u = g->unanimous;
    const struct member *m = groups_member(data, peer);
    static struct standing now;

    if (m == NULL || !m->compares || !g->booted || g->state != GROUPS_RUNNING) {
        return;
    }
    if (u->own.frozen && (is_of_now(g, &u->own) || m->store.starts == 0)) {
        if (u->durable) {
            standing_encode(&u->own, out);
        }
    } else if (unanimous_is_stuck(g)) {
        unanimous_look(g, true, &now);
        standing_encode(&now, out);
    }
}

bool groups_was_cluster(const struct groups *g, const struct uuid *cluster)
{
    const struct unanimous *u = g->unanimous;

    return u->own.frozen && uuid_equal(&u->own.cluster, cluster) &&
           is_of_now(g, &u->floor);
}

/* ---- life ---------------------------------------------------------------- */

int unanimous_init(struct groups *g, char *why, size_t size)
{
    struct unanimous *u = must_alloc(sizeof *u);
    int rv;

    g->unanimous = u;
    buf_init(&u->own_note.bytes, PACKET_BYTES_MAX);
    buf_init(&u->floor_note.bytes, PACKET_BYTES_MAX);
    rv = read_back(g, STORE_STANDING, &u->own, why, size);
    if (rv == 0) {
        rv = read_back(g, STORE_FLOOR, &u->floor, why, size);
    }
    u->durable = u->own.id != 0;
    return rv;
}

void unanimous_free(struct groups *g)
{
    if (g->unanimous != NULL) {
        buf_close(&g->unanimous->own_note.bytes);
        buf_close(&g->unanimous->floor_note.bytes);
        free(g->unanimous);
        g->unanimous = NULL;
    }
}
