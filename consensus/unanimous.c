/* Recovers a cluster in which all stores are old copies.
 *
 * A node that was restored from a backup has lost votes and acknowledgements. A
 * majority that includes it may lack committed entries, so its peers refuse it
 * (members.c). If that leaves no majority although every member is running, the
 * nodes are "stuck". They can then compare all logs to find the best one:
 *
 *   1. A stuck node reports this to all others, with the ends of its logs.
 *   2. Once all others have reported that they are stuck, the node freezes:
 *      it records durably that its logs no longer change in this cluster.
 *   3. Once it knows that all have frozen, the node restarts in a new cluster.
 *      The reports determine the new cluster id and the floor, which is the
 *      end of each shard's best log in Raft's order.
 *
 * Each node takes these steps at its own pace, and all see the same frozen
 * reports. If a replica has the best log, the next entry of that log makes it a
 * voter until it has been leader (consensus/membership.c).
 *
 * Raft then runs normally, with one more rule: a node whose log is behind the
 * floor gets no vote and starts no election. So the first leader has the best
 * log, and all later leaders have its entries.
 *
 * No committed entry on a surviving disk is lost, because the new leader's log
 * was compared with all others. The history cannot fork, because nodes of
 * different clusters refuse each other, each node is in one cluster, and it
 * joins the new one only with the consent of every member. A working majority
 * is not stuck, so it never consents.
 *
 * Old copies whose backups were taken at the same moment could form a majority
 * by themselves. If nodes with newer state are present, the old copies wait for
 * a while, so that all logs are compared. If they already have a leader, they
 * have their own history and stay separate. */
#include "consensus/unanimous.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "wire/raft_message.h"

/* Members that the local logs do not list may be about to connect. */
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
    /* The standing that was stored in this cluster or the previous one; its id
     * is 0 if there is none. If it is stored but not frozen, this node never
     * takes part (unanimous_is_apart). */
    struct standing own;
    struct standing floor; /* It applies only in floor.cluster. */
    /* `durable` is set once `own` is on disk, and `over` once the switch to the
     * new cluster has begun. */
    bool durable, over;
    struct heard heard[NODES_MAX]; /* Indexed like groups.members. */
    uint64_t stuck_ms, stranger_ms, said_ms, told_ms; /* Each is 0 if unset. */
    struct note own_note, floor_note;
    struct store_write cluster, peers[NODES_MAX];
};

/* ---- the standings of peers ---------------------------------------------- */

static bool is_of_now(const struct groups *g, const struct standing *s)
{
    return s->id != 0 && uuid_equal(&s->cluster, &g->identity.cluster);
}

/* Returns true if `m` reports the same members and is frozen. Until `own` is
 * frozen, a recent report that `m` is stuck also counts. */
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
            /* This store is too old to have the cluster id. */
            groups_set_cluster(g, &said.cluster);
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

/* ---- stored state -------------------------------------------------------- */

static void save_standing(struct groups *g, struct note *note, const char *key,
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
        save_standing(g, &u->own_note, STORE_STANDING, &u->own, written);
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
        return; /* The next tick retries. */
    }
    unanimous_look(g, true, &u->own);
    u->own.frozen = true;
    u->own.mark = mark;
    log_warn("old_copies",
             "why=\"all nodes were restored from backups. They compare their "
             "logs and continue with the newest\"");
    save_standing(g, &u->own_note, STORE_STANDING, &u->own, own_written);
}

static void begun(struct store_write *write)
{
    struct groups *g = write->data;

    if (!store_failed(g->store) && g->state == GROUPS_RUNNING) {
        g->options.again(g->options.node);
    }
}

/* The new cluster accepts any start of a peer, because a peer with an older
 * store still belongs to the old cluster. */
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

/* Collects the standings in the order of their ids, and returns their
 * number. */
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

/* The writes are queued in one loop iteration, so they form one transaction. */
static void start_new_cluster(struct groups *g)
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
    save_standing(g, &u->floor_note, STORE_FLOOR, &u->floor, written);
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

/* Sends to the connected peers. The others get the standing in a handshake. */
static void send_standing(struct groups *g)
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
        send_standing(g);
    }
    if (frozen) {
        if (u->durable && all_agree(g, &u->own)) {
            start_new_cluster(g);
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

/* ---- reporting ----------------------------------------------------------- */

/* A node in the new cluster still sends its frozen standing, but only to peers
 * that it has not met since, which may not have received it. */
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

/* ---- lifecycle ----------------------------------------------------------- */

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
