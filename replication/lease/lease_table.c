#include "replication/lease/lease_table.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/invariant.h"
#include "replication/lease/lease_table_entry.h"

#define LEAVES_US 1000000u
#define LEASE_US_MAX 60000000u /* whatever a peer says */

void lease_table_init(struct lease_table *t, void *data, lease_send send)
{
    memset(t, 0, sizeof *t);
    list_init(&t->leases);
    list_init(&t->busy);
    t->closed = true;
    t->data = data;
    t->send = send;
}

void lease_table_clear(struct lease_table *t)
{
    struct list *l;

    while ((l = list_pop(&t->leases)) != NULL) {
        free(LIST_ENTRY(l, struct lease, link));
    }
    list_init(&t->busy);
    hash_table_close(&t->by_db);
}

void lease_table_begin(struct lease_table *t, uint64_t term, uint64_t opens_us)
{
    lease_table_clear(t);
    t->term = term;
    t->opens_us = opens_us;
    t->closed = t->known = t->heard_all = false;
    t->in_doubt = true;
    if (t->epoch < term << 32) {
        t->epoch = term << 32; /* above those of all leaders before */
    }
}

void lease_table_close(struct lease_table *t)
{
    t->closed = true;
}

void lease_table_reopen(struct lease_table *t)
{
    t->closed = false;
}

bool lease_table_is_open(const struct lease_table *t, uint64_t now_us)
{
    return !t->closed && now_us >= t->opens_us;
}

static struct lease *find(const struct lease_table *t, const struct uuid *db)
{
    for_each_hashed (l, &t->by_db, hash_bytes(db->b, sizeof db->b)) {
        struct lease *lease = LIST_ENTRY(l, struct lease, by_db);
        if (uuid_equal(&lease->db, db)) {
            return lease;
        }
    }
    return NULL;
}

/* Also lists the lease as busy. */
static struct lease *find_or_make(struct lease_table *t, const struct uuid *db)
{
    struct lease *lease = find(t, db);

    if (lease == NULL) {
        lease = calloc(1, sizeof *lease);
        if (lease == NULL) {
            return NULL;
        }
        lease->db = *db;
        lease->in_doubt = t->in_doubt;
        list_push(&t->leases, &lease->link);
        list_init(&lease->busy);
        hash_table_put(&t->by_db, &lease->by_db,
                       hash_bytes(db->b, sizeof db->b));
    }
    if (list_empty(&lease->busy)) {
        list_push(&t->busy, &lease->busy);
    }
    lease->unused = false;
    return lease;
}

void lease_table_sweep(struct lease_table *t,
                       bool (*exists)(void *data, const struct uuid *db))
{
    struct list *next;

    for (struct list *l = t->leases.next; l != &t->leases; l = next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, link);
        bool was_unused = lease->unused;

        next = l->next;
        lease->unused = !exists(t->data, &lease->db);
        if (was_unused && lease->unused) {
            list_remove(&lease->link);
            list_remove(&lease->busy);
            hash_table_remove(&t->by_db, &lease->by_db);
            free(lease);
        }
    }
}

static void unlist_if_free(struct lease *lease)
{
    if (lease->holder == 0 && lease->queued == 0 && !lease->asks) {
        list_remove(&lease->busy);
    }
}

static void doubt_if(struct lease *lease, bool condition)
{
    if (condition) {
        lease->in_doubt = DOUBT_UNBOUNDED;
    }
}

static bool is_valid(const struct lease *lease, uint64_t now_us)
{
    return lease->holder != 0 && now_us < lease->until_us;
}

static bool is_held(const struct lease *lease, uint64_t now_us)
{
    return lease->holder != 0 && (!lease->gone || now_us < lease->until_us);
}

/* ---- the queue ----------------------------------------------------------- */

static unsigned place_of(const struct lease *lease, uint64_t node)
{
    unsigned i = 0;

    while (i < lease->queued && lease->queue[i].node != node) {
        i++;
    }
    return i;
}

/* Its latest question counts; its place stays. */
static void enqueue(struct lease *lease, const struct ask *ask)
{
    unsigned i = place_of(lease, ask->node);

    ASSERT(lease->queued <= NODES_MAX);
    if (i == NODES_MAX) {
        return;
    }
    lease->queue[i] = *ask;
    lease->queued += i == lease->queued;
}

static void unqueue(struct lease *lease, uint64_t node)
{
    unsigned i = place_of(lease, node);

    if (i < lease->queued) {
        memmove(lease->queue + i, lease->queue + i + 1,
                (lease->queued - i - 1) * sizeof lease->queue[0]);
        lease->queued--;
    }
}

/* ---- granting ------------------------------------------------------------ */

static void recall(struct lease_table *t, const struct lease *lease)
{
    struct lease_message l = {.db = lease->db, .epoch = lease->epoch};

    ASSERT(lease->holder != 0);
    t->send(t->data, lease->holder, MESSAGE_LEASE_RECALL, &l);
}

static void grant(struct lease_table *t, struct lease *lease, uint64_t now_us,
                  uint64_t valid_us)
{
    struct lease_message l = {.db = lease->db, .stamp = lease->ask.stamp};
    uint64_t until_us = now_us + lease_outlived_us(valid_us);

    ASSERT(!t->closed && now_us >= t->opens_us);
    ASSERT(lease->holder != 0 && valid_us > 0);
    /* The holder ignores a renewal that would shorten its lease. */
    if (lease->new_epoch || until_us > lease->until_us) {
        lease->until_us = until_us;
    }
    if (lease->new_epoch) {
        lease->epoch = ++t->epoch;
    }
    t->handovers += lease->last != 0 && lease->last != lease->holder;
    lease->last = lease->holder;
    lease->asks = lease->new_epoch = false;
    l.epoch = lease->epoch;
    l.us = valid_us;
    l.in_doubt = lease->in_doubt;
    t->send(t->data, lease->holder, MESSAGE_LEASE_GRANT, &l);
    if (lease->queued > 0) {
        recall(t, lease);
    }
}

static bool is_leaving(const struct lease_table *t, uint64_t node,
                       uint64_t now_us)
{
    return node == t->leaving && now_us < t->leaving_until_us;
}

bool lease_table_waits(const struct lease_table *t, uint64_t now_us)
{
    for (struct list *l = t->busy.next; l != &t->busy; l = l->next) {
        const struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        bool wanted = lease->queued > 0 || is_leaving(t, lease->holder, now_us);
        if (lease->asks || (wanted && !is_valid(lease, now_us))) {
            return true;
        }
    }
    return false;
}

/* The former leader may have dropped the proposal that came with a release. Its
 * node sends it again before it answers a probe. Until then, a grant that does
 * not name the txid would make the next holder fence that transaction. */
static bool awaits_proposal(const struct lease_table *t,
                            const struct lease *lease)
{
    bool unbounded = lease->in_doubt == DOUBT_UNBOUNDED;

    return lease->inherited && !t->heard_all &&
           (lease->asks ? unbounded && !lease->ask.renews
                        : lease->queued > 0 && (unbounded || lease->gone));
}

/* The holder asks on behalf of what it is in the middle of: it comes first. */
static bool is_due(const struct lease_table *t, const struct lease *lease,
                   uint64_t now_us)
{
    return lease->asks ||
           (lease->queued > 0 && t->known && !is_held(lease, now_us));
}

static void pass_to_next(struct lease *lease, uint64_t now_us)
{
    ASSERT(!is_valid(lease, now_us)); /* There is one holder at a time. */
    doubt_if(lease, lease->holder != 0);
    lease->holder = lease->queue[0].node;
    lease->ask = lease->queue[0];
    lease->gone = false;
    lease->new_epoch = true;
    unqueue(lease, lease->holder);
}

void lease_table_step(struct lease_table *t, uint64_t now_us, uint64_t valid_us)
{
    if (!lease_table_is_open(t, now_us)) {
        return;
    }
    for (struct list *l = t->busy.next; l != &t->busy; l = l->next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        const struct ask *ask = lease->asks ? &lease->ask : &lease->queue[0];
        uint64_t us = ask->proved_us > valid_us ? ask->proved_us : valid_us;
        if (us == 0 || !is_due(t, lease, now_us) || awaits_proposal(t, lease)) {
            continue;
        }
        if (!lease->asks) {
            pass_to_next(lease, now_us);
        }
        grant(t, lease, now_us, us);
    }
}

/* ---- what nodes say ------------------------------------------------------ */

/* Has `node` held it from a time since when nobody else was granted it? Then it
 * holds it still: this table is a new one, or had taken the node for dead. */
static bool is_claim(const struct lease_table *t, const struct lease *lease,
                     uint64_t epoch, uint64_t now_us)
{
    if (epoch == 0 || epoch > t->epoch || is_valid(lease, now_us)) {
        return false;
    }
    return lease->holder == 0 ? epoch >= lease->epoch : epoch > lease->epoch;
}

/* It is `node` that holds it, as is said from outside. Two may say so when a
 * leader had taken one for dead: that one now asks as anybody does. */
static void held_by(struct lease *lease, uint64_t node, uint64_t epoch,
                    uint64_t until_us)
{
    unsigned place;

    if (lease->holder != node) {
        if (lease->holder != 0 && lease->asks) {
            enqueue(lease, &lease->ask);
        }
        place = place_of(lease, node);
        lease->asks = place < lease->queued; /* it has found us already */
        if (lease->asks) {
            lease->in_doubt = DOUBT_UNBOUNDED; /* It may have restarted. */
            lease->ask = lease->queue[place];
            unqueue(lease, node);
        }
    }
    lease->holder = node;
    lease->epoch = epoch;
    lease->until_us = until_us;
    lease->gone = lease->new_epoch = false;
    lease->ask.request = 0; /* The node may have released this epoch. */
}

/* Returns true if the holder has lost its lease without the table's knowledge,
 * by a restart or a release that never arrived. On a slow link, requests also
 * cross the grant that answers them. Those must not start another epoch, or
 * every release would be out of date. */
static bool has_forgotten(const struct lease *lease,
                          const struct lease_message *l)
{
    bool crossed = l->index != 0 && l->index == lease->ask.request &&
                   l->epoch < lease->epoch;

    return l->epoch != lease->epoch && !crossed;
}

int lease_table_ask(struct lease_table *t, uint64_t node,
                    const struct lease_message *l, uint64_t now_us)
{
    struct lease *lease = find_or_make(t, &l->db);
    struct ask ask = {.node = node,
                      .stamp = l->stamp,
                      .request = l->index,
                      .proved_us = l->us,
                      .renews = l->epoch != 0};

    if (lease == NULL) {
        return -ENOMEM;
    }
    if (lease->holder != node && is_claim(t, lease, l->epoch, now_us)) {
        held_by(lease, node, l->epoch, 0);
        lease->in_doubt = DOUBT_UNBOUNDED;
    }
    if (lease->holder == node) {
        lease->gone = false;
        lease->asks = true;
        lease->new_epoch = lease->new_epoch || has_forgotten(lease, l);
        doubt_if(lease, lease->new_epoch);
        lease->ask = ask;
        return 0;
    }
    if (is_leaving(t, node, now_us)) {
        return 0;
    }
    enqueue(lease, &ask);
    if (is_held(lease, now_us) && !t->closed) {
        recall(t, lease);
    }
    return 0;
}

void lease_table_release(struct lease_table *t, uint64_t node,
                         const struct lease_message *l)
{
    struct lease *lease = find(t, &l->db);

    if (lease != NULL && lease->holder == node && lease->epoch == l->epoch) {
        lease->holder = 0;
        lease->in_doubt = l->in_doubt;
        lease->inherited = lease->inherited && l->in_doubt != 0;
        lease->asks = lease->new_epoch = false;
        unlist_if_free(lease);
    }
}

void lease_table_alive(struct lease_table *t, uint64_t node, uint64_t since_us)
{
    struct list *next;

    for (struct list *l = t->busy.next; l != &t->busy; l = next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        next = l->next;
        if (lease->holder == node && !lease->asks &&
            !is_valid(lease, since_us)) {
            lease->holder = 0;
            lease->in_doubt = DOUBT_UNBOUNDED;
        }
        unlist_if_free(lease);
    }
}

bool lease_table_leaves(struct lease_table *t, uint64_t node, uint64_t now_us)
{
    bool holds = false;

    t->leaving = node;
    t->leaving_until_us = now_us + LEAVES_US;
    for (struct list *l = t->busy.next; l != &t->busy; l = l->next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        unqueue(lease, node);
        if (lease->holder == node && is_held(lease, now_us)) {
            recall(t, lease);
            holds = true;
        }
    }
    return !holds;
}

void lease_table_drop(struct lease_table *t, uint64_t node)
{
    for (struct list *l = t->busy.next; l != &t->busy; l = l->next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        unqueue(lease, node);
        if (lease->holder == node) {
            lease->gone = true;
            lease->ask.request = 0; /* Its request is not answered now. */
            lease->asks = lease->new_epoch = false;
        }
    }
}

void lease_table_drop_absent(struct lease_table *t,
                             bool (*is_there)(void *data, uint64_t node))
{
    for (struct list *l = t->busy.next; l != &t->busy; l = l->next) {
        const struct lease *lease = LIST_ENTRY(l, struct lease, busy);
        if (lease->holder != 0 && !is_there(t->data, lease->holder)) {
            lease_table_drop(t, lease->holder);
        }
    }
}

/* ---- from leader to leader ----------------------------------------------- */

/* A record without a holder only passes the doubt on. */
static struct lease_message describe(const struct lease *lease, uint64_t now_us)
{
    struct lease_message l = {.db = lease->db, .index = lease->in_doubt};

    if (is_held(lease, now_us)) {
        l.epoch = lease->epoch;
        l.node = lease->holder;
        l.us = is_valid(lease, now_us) ? lease->until_us - now_us : 0;
    } else if (lease->holder != 0) {
        l.index = DOUBT_UNBOUNDED;
    }
    return l;
}

int lease_table_hand_over(struct lease_table *t, uint64_t term, uint64_t now_us,
                          struct buf *out)
{
    struct lease_message head = {.term = term, .index = t->in_doubt};
    int rv;

    if (term > t->term) {
        t->closed = true;
    }
    if (t->term == 0 || term != t->term + 1 || now_us < t->opens_us ||
        !t->known) {
        return ERR_NOT_LEADER;
    }
    rv = lease_message_encode(&head, out);
    for (struct list *l = t->leases.next; rv == 0 && l != &t->leases;
         l = l->next) {
        const struct lease *lease = LIST_ENTRY(l, struct lease, link);
        struct lease_message record = describe(lease, now_us);
        if (awaits_proposal(t, lease)) {
            return ERR_NOT_LEADER; /* The next leader must ask every node. */
        }
        if (record.node != 0 ||
            record.index > (t->in_doubt ? DOUBT_UNBOUNDED : 0)) {
            rv = lease_message_encode(&record, out);
        }
    }
    return rv;
}

static int take_one(struct lease_table *t, const struct lease_message *l,
                    uint64_t now_us)
{
    struct lease *lease;

    if (l->us > LEASE_US_MAX) {
        return ERR_CORRUPT;
    }
    lease = find_or_make(t, &l->db);
    if (lease == NULL) {
        return -ENOMEM;
    }
    lease->in_doubt = l->index;
    lease->inherited = l->index > DOUBT_UNBOUNDED;
    if (l->node != 0) {
        held_by(lease, l->node, l->epoch, now_us + lease_outlived_us(l->us));
    }
    unlist_if_free(lease);
    return 0;
}

/* Sets the doubt of every lease that no node has claimed in this term. */
static void set_doubt(struct lease_table *t, bool in_doubt)
{
    t->in_doubt = in_doubt;
    for (struct list *l = t->leases.next; l != &t->leases; l = l->next) {
        struct lease *lease = LIST_ENTRY(l, struct lease, link);
        lease->in_doubt = in_doubt || lease->epoch != 0;
    }
}

int lease_table_take_over(struct lease_table *t, const void *bytes, size_t len,
                          uint64_t now_us)
{
    const uint8_t *p = bytes;
    struct lease_message l;
    int rv;

    if (len < MESSAGE_LEASE_BYTES || len % MESSAGE_LEASE_BYTES != 0 ||
        lease_message_decode(p, MESSAGE_LEASE_BYTES, &l) != 0) {
        return ERR_CORRUPT;
    }
    if (t->closed || now_us >= t->opens_us || l.term != t->term) {
        return ERR_NOT_LEADER;
    }
    set_doubt(t, l.index != 0);
    for (size_t at = MESSAGE_LEASE_BYTES; at < len; at += MESSAGE_LEASE_BYTES) {
        rv = lease_message_decode(p + at, MESSAGE_LEASE_BYTES, &l);
        if (rv == 0) {
            rv = take_one(t, &l, now_us);
        }
        if (rv != 0) {
            set_doubt(t, true);
            return rv; /* it opens when all has run out */
        }
    }
    t->opens_us = now_us;
    t->known = true;
    return 0;
}

uint64_t lease_table_holder(const struct lease_table *t, const struct uuid *db,
                            uint64_t now_us)
{
    const struct lease *lease = find(t, db);

    return lease == NULL || !is_held(lease, now_us) ? 0 : lease->holder;
}
