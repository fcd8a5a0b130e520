/* A copy is in step if commits on other nodes wait until it shows them. After
 * each step of a database, this module decides whether the local copy asks for
 * that. The copy must be usable, and in use according to -read-your-writes:
 *
 * - always: every copy is in use.
 * - serving: the same, except on a standby, where a program must have used the
 *   file recently (node/copy/readers.h).
 * - auto: the node must be a voter, and a program must have used the file
 *   recently. The round trip to the shard's leader must also be below 5 ms.
 *
 * A node with a copy in use is eager: leaders send it each new commit index at
 * once. A standby is eager only while such a copy is being written.
 *
 * The protocol's messages are records, which are queued for each peer and sent
 * at the end of the loop's turn. A copy that delays a commit too long is
 * expelled. If its node is also silent, all of that node's copies are expelled
 * at once. When a link comes up, both ends announce their copies again. */
#include "node/cluster/in_step.h"

#include <stdio.h>

#include "base/out_of_memory.h"
#include "base/status.h"
#include "node/copy/apply_batching.h"
#include "node/copy/readers.h"
#include "node/copy/wal_limit.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/hosting/applications.h"
#include "node/node.h"
#include "pane/conditions.h"
#include "wire/visible.h"

/* A single long round trip does not show that a host is distant. */
#define FAR_TICKS 3u
/* A busy host measures long round trips for a while without being far away. */
#define NEAR_FOR_US 30000000u
/* A standby is eager for this long after a commit to a copy that is in use. */
#define EAGER_US 1000000u

struct in_step_peer {
    uint64_t id;            /* 0 if the entry is free. */
    uint64_t near_until_us; /* The peer counts as nearby until then. */
    bool near;
    unsigned far_ticks; /* The peer has been distant for so many ticks. */
    bool expelled;      /* One of its copies was expelled in this turn. */
    struct buf out;     /* The records of this turn. */
};

struct in_step {
    /* A database with any state is in one of these lists. It is a `reader` if
     * its copy is in use here, and otherwise has peers to wait for. */
    struct list readers, writers;
    struct in_step_peer peers[NODES_MAX];
    bool eager;   /* The peers were told that this node has readers. */
    bool queued;  /* Some peer has records to be sent. */
    bool standby; /* No connected application can run on this host now. */
};

static struct database *database_of(const struct list *l)
{
    return LIST_ENTRY(l, struct database, reads.active);
}

static struct in_step_peer *find_peer(struct node *n, uint64_t id)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (n->in_step->peers[i].id == id) {
            return &n->in_step->peers[i];
        }
    }
    return NULL;
}

struct in_step *in_step_new(void)
{
    struct in_step *s = must_alloc(sizeof *s);

    list_init(&s->readers);
    list_init(&s->writers);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        buf_init(&s->peers[i].out, PACKET_BYTES_MAX);
    }
    return s;
}

void in_step_free(struct in_step *s)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        buf_close(&s->peers[i].out);
    }
    free(s);
}

/* ---- sending ------------------------------------------------------------- */

static void send_queued(struct node *n, struct in_step_peer *peer)
{
    if (peer->out.len > 0) {
        send_to_node(n, peer->id, MESSAGE_VISIBLE, 0, &peer->out);
    }
    buf_reset(&peer->out);
}

void in_step_send(void *data, uint64_t to, const struct visible *record)
{
    struct node *n = data;

    for (unsigned i = 0; i < NODES_MAX; i++) {
        struct in_step_peer *peer = &n->in_step->peers[i];

        if (peer->id == 0 || (to != VISIBLE_TO_ALL && to != peer->id)) {
            continue;
        }
        if (peer->out.len == (size_t)VISIBLE_RECORDS_MAX * VISIBLE_BYTES) {
            send_queued(n, peer);
        }
        (void)visible_encode(record, &peer->out);
        peer->expelled = peer->expelled || record->kind == VISIBLE_EXPELLED;
        n->in_step->queued = true;
    }
}

static void send_eager(struct node *n, uint64_t to)
{
    in_step_send(
        n, to,
        &(struct visible){.kind = VISIBLE_EAGER, .value = n->in_step->eager});
}

static void set_eager(struct node *n, bool eager)
{
    if (n->in_step->eager != eager) {
        n->in_step->eager = eager;
        send_eager(n, VISIBLE_TO_ALL);
        if (n->groups != NULL) {
            groups_set_eager(n->groups, n->env.node_id, eager);
        }
    }
}

static void forget_peer(struct node *n, uint64_t peer, bool expel)
{
    const struct list *lists[] = {&n->in_step->readers, &n->in_step->writers};

    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (struct list *l = lists[i]->next; l != lists[i]; l = l->next) {
            visibility_forget(database_of(l), peer, expel);
        }
    }
}

/* A peer that is paused or cut off must not delay each database in turn. */
static void expel_if_silent(struct node *n, uint64_t peer)
{
    if (n->groups != NULL &&
        groups_silent_ms(n->groups, peer) >= n->env.times.lease_us / 1000) {
        forget_peer(n, peer, true);
    }
}

void in_step_flush(struct node *n)
{
    struct in_step *s = n->in_step;

    if (!s->standby) {
        set_eager(n, !list_empty(&s->readers));
    }
    for (unsigned i = 0; s->queued && i < NODES_MAX; i++) {
        if (s->peers[i].expelled) {
            expel_if_silent(n, s->peers[i].id);
            s->peers[i].expelled = false;
        }
        send_queued(n, &s->peers[i]);
    }
    s->queued = false;
}

/* ---- which copies are waited for ----------------------------------------- */

static bool measure(struct node *n, struct in_step_peer *peer)
{
    uint64_t now = n->env.now_us(n);
    uint64_t round_trip_us = groups_round_trip_us(n->groups, peer->id);

    if (round_trip_us != 0 && round_trip_us < NEAR_ROUND_TRIP_US) {
        peer->near_until_us = now + NEAR_FOR_US;
    }
    return now < peer->near_until_us;
}

/* A node that accepts writes serves users, who must see their own commits. */
static enum read_your_writes mode_of(const struct node *n)
{
    enum read_your_writes mode = n->options->read_your_writes;

    if (mode != READ_YOUR_WRITES_BY_ROLE) {
        return mode;
    }
    return db_env_may_write(&n->env) ? READ_YOUR_WRITES_SERVING
                                     : READ_YOUR_WRITES_NEVER;
}

static bool is_being_written(const struct database *db)
{
    return db_now(db) - apply_batching_last_us(db) < EAGER_US;
}

/* A standby's mirror always has its database open. That must not cost the
 * program's commits their batches while no file changes. */
static void update_standby(struct node *n)
{
    struct list *readers = &n->in_step->readers, *l = readers->prev;
    bool standby =
        mode_of(n) == READ_YOUR_WRITES_SERVING && applications_all_standby(n);

    if (standby != n->in_step->standby) {
        n->in_step->standby = standby;
        for_each_database (db, n) {
            node_wake(n, db);
        }
    }
    if (standby && n->in_step->eager) {
        while (l != readers && !is_being_written(database_of(l))) {
            l = l->prev;
        }
        set_eager(n, l != readers);
    }
}

void in_step_tick(struct node *n)
{
    struct list *readers = &n->in_step->readers;
    bool changed = false;

    for (unsigned i = 0; n->groups != NULL && i < NODES_MAX; i++) {
        struct in_step_peer *peer = &n->in_step->peers[i];

        if (peer->id == 0) {
            continue;
        }
        if (measure(n, peer) != peer->near) {
            peer->near = !peer->near;
            changed = true;
        }
        if (peer->near || groups_round_trip_us(n->groups, peer->id) == 0) {
            peer->far_ticks = 0;
        } else if (peer->far_ticks < FAR_TICKS) {
            peer->far_ticks++;
        }
    }
    for (struct list *l = readers->next; changed && l != readers; l = l->next) {
        node_wake(n, database_of(l));
    }
    update_standby(n);
}

/* During an election the copy stays as it is. */
static bool is_near_leader(struct node *n, const struct database *db)
{
    uint64_t leader = n->env.leader(n, db->group);
    struct in_step_peer *peer = leader == 0 ? NULL : find_peer(n, leader);

    if (peer != NULL) {
        return peer->near || measure(n, peer);
    }
    return leader == n->env.node_id ||
           db->reads.visibility.state != STEP_NOT_WAITED_FOR;
}

/* A copy that is only scanned again is back in a moment, and stays in step. */
static bool is_usable(const struct database *db)
{
    enum db_state state = db->copy.state;

    return !copy_is_leaving(db) &&
           (state == DB_READY ||
            ((state == DB_OPENING || state == DB_PLACING) &&
             db->reads.visibility.state == STEP_IN));
}

static bool is_in_use(struct node *n, struct database *db)
{
    switch (mode_of(n)) {
    case READ_YOUR_WRITES_ALWAYS:
        return true;
    case READ_YOUR_WRITES_SERVING:
        return !n->in_step->standby || readers_check(n, db);
    case READ_YOUR_WRITES_AUTO:
        return !n->env.replica && readers_check(n, db);
    default:
        return false;
    }
}

void in_step_database(struct node *n, struct database *db)
{
    struct list *link = &db->reads.active;
    bool if_near = mode_of(n) == READ_YOUR_WRITES_AUTO;
    bool in_use = n->groups != NULL && is_in_use(n, db) && is_usable(db);

    visibility_step(db, in_use && (!if_near || is_near_leader(n, db)));
    list_remove(link);
    if (in_use) {
        list_push(&n->in_step->readers, link);
        if (n->in_step->standby && is_being_written(db)) {
            set_eager(n, true);
        }
    } else if (db->reads.visibility.n_peers > 0) {
        list_push(&n->in_step->writers, link);
    }
}

/* ---- receiving ----------------------------------------------------------- */

static void repeat_joins(struct node *n, uint64_t peer)
{
    const struct visible query = {.kind = VISIBLE_QUERY};
    struct list *readers = &n->in_step->readers;

    send_eager(n, peer);
    for (struct list *l = readers->next; l != readers; l = l->next) {
        visibility_receive(database_of(l), peer, &query);
    }
}

/* The two ends of a link do not come up at the same moment, and the earlier
 * one's packets may be dropped. So each end both announces and asks. */
void in_step_link(struct node *n, uint64_t id, bool up)
{
    struct in_step_peer *peer = find_peer(n, id);

    if (peer != NULL) {
        buf_close(&peer->out);
        *peer = (struct in_step_peer){.id = 0};
        buf_init(&peer->out, PACKET_BYTES_MAX);
        forget_peer(n, id, false);
    }
    peer = up ? find_peer(n, 0) : NULL;
    if (peer != NULL) {
        peer->id = id;
        in_step_send(n, id, &(struct visible){.kind = VISIBLE_QUERY_ALL});
        repeat_joins(n, id);
    }
}

static void receive_record(struct node *n, uint64_t peer,
                           const struct visible *record)
{
    struct database *db;

    if (record->kind == VISIBLE_QUERY_ALL) {
        repeat_joins(n, peer);
    } else if (record->kind == VISIBLE_EAGER) {
        groups_set_eager(n->groups, peer, record->value != 0);
    } else if ((db = catalog_find_uuid(n, &record->db)) == NULL) {
        return;
    } else if (record->kind == VISIBLE_PAUSE) {
        wal_limit_pause_for(db, peer, record->value);
    } else {
        visibility_receive(db, peer, record);
        if (db->reads.visibility.n_peers > 0 && list_empty(&db->reads.active)) {
            list_push(&n->in_step->writers, &db->reads.active);
        }
    }
}

void in_step_receive(struct node *n, uint64_t peer, const void *payload,
                     size_t len)
{
    int count = n->groups == NULL ? 0 : visible_count(len);
    struct visible record;

    for (int i = 0; i < count; i++) {
        visible_decode(payload, (unsigned)i, &record);
        receive_record(n, peer, &record);
    }
}

/* ---- conditions ---------------------------------------------------------- */

static unsigned round_trip_ms(const struct node *n, uint64_t id)
{
    return (unsigned)(groups_round_trip_us(n->groups, id) / 1000);
}

/* Returns the round trip to the nearest voter that has databases, or 0 unless
 * all of them are distant. */
static unsigned distance_to_voters_ms(const struct node *n)
{
    unsigned nearest = 0;

    for (unsigned i = 0; i < NODES_MAX; i++) {
        const struct in_step_peer *peer = &n->in_step->peers[i];
        const struct groups_member *m = member_find(n, peer->id);

        if (m == NULL || m->replica || groups_is_witness(n->groups, m->id)) {
            continue;
        }
        if (peer->far_ticks < FAR_TICKS) {
            return 0;
        }
        if (nearest == 0 || round_trip_ms(n, m->id) < nearest) {
            nearest = round_trip_ms(n, m->id);
        }
    }
    return nearest;
}

/* This holds before the first database exists, so marmot join can report it. */
static bool is_always_awaited(const struct node *n)
{
    return !n->options->witness &&
           (mode_of(n) == READ_YOUR_WRITES_ALWAYS ||
            (mode_of(n) == READ_YOUR_WRITES_SERVING && !n->in_step->standby));
}

static bool is_awaited(const struct node *n, uint64_t peer)
{
    const struct list *lists[] = {&n->in_step->readers, &n->in_step->writers};

    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (struct list *l = lists[i]->next; l != lists[i]; l = l->next) {
            if (visibility_in_step(database_of(l), peer)) {
                return true;
            }
        }
    }
    return false;
}

/* A node that is far from all voters is the cause, so it names only itself. */
static void check_distances(const struct node *n, struct conditions *found)
{
    unsigned own_ms = distance_to_voters_ms(n);
    char label[NODE_LABEL_BYTES];

    if (own_ms != 0 && is_always_awaited(n)) {
        conditions_add(found, CONDITION_DISTANT_HOST,
                       "commits on the voters wait for this host, and take at "
                       "least %u ms, which is the measured round trip",
                       own_ms);
    }
    for (unsigned i = 0; own_ms == 0 && i < NODES_MAX; i++) {
        const struct in_step_peer *peer = &n->in_step->peers[i];

        if (peer->far_ticks == FAR_TICKS && db_env_may_write(&n->env) &&
            is_awaited(n, peer->id)) {
            conditions_add(found, CONDITION_DISTANT_HOST,
                           "commits here wait for %s, and take at least %u ms, "
                           "which is the measured round trip",
                           member_label(n, peer->id, label),
                           round_trip_ms(n, peer->id));
        }
    }
}

void in_step_conditions(const struct node *n, struct conditions *found)
{
    const struct list *readers = &n->in_step->readers;

    check_distances(n, found);
    for (const struct list *l = readers->next; l != readers; l = l->next) {
        if (database_of(l)->reads.visibility.state == STEP_OUT) {
            conditions_add(
                found, CONDITION_OUT_OF_STEP,
                "database %s is out of step. Commits reached this node too "
                "late, so reads here may miss the newest ones",
                database_of(l)->name);
        }
    }
}
