/* The leader's side of the leases: questions in, grants out, and the proof that
 * makes them good.
 *
 *   holder -> leader   ASK      for a first time, or to keep it
 *   leader -> members  PROBE    when the last proof is getting old, or what
 *                               somebody waits for may be held by who is silent
 *   members -> leader  ALIVE    still in that term; before it, an ASK for each
 *                               lease that is in use there and should be
 *                               renewed: what was not asked for is free
 *   leader -> holder   GRANT    counted from the ASK, ends with the proof; with
 *                               three voters, a voter's ASK is a proof itself
 *   leader -> holder   RECALL   another node asks
 *   holder -> leader   RELEASE
 *   new leader -> old  TAKE     once elected
 *   old -> new leader  TABLE    what is held; nothing is granted any more
 *
 * All of them may be lost: whoever waits asks again. A new leader that gets no
 * TABLE waits until whatever was granted before has run out, if anything was,
 * and grants nothing to who did not hold it before every connected member
 * that may write has said ALIVE. If the old leader is gone, the PROBE also asks
 * how long that wait has to be (replication/lease/promises.h). */
#include "node/cluster/leases.h"
#include "node/cluster/grant_index.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"

#define AGAIN_US 20000u /* between two of the same question, at least */
/* Short proofs need more renewals, so a shard with more leases uses none. */
#define SHORT_PROOF_LEASES_MAX 4u

static uint64_t now_of(const struct group_state *g)
{
    return lease_clock_us(&g->node->env);
}

static uint64_t lease_us(const struct group_state *g)
{
    return g->node->env.times.lease_us;
}

static bool leads(const struct group_state *g)
{
    const struct node *n = g->node;

    return n->groups != NULL &&
           groups_leader(n->groups, g->group) == n->env.node_id;
}

/* If this node dies, its successor waits for the rest of the last proof. A
 * short proof is renewed as long before its end as a full one, so it tolerates
 * the same delays. */
static uint64_t short_proof_us(const struct group_state *g)
{
    return lease_us(g) / 3 * 2;
}

static bool is_short_proof_enough(const struct group_state *g)
{
    const struct node *n = g->node;

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        if (groups_round_trip_us(n->groups, id) > lease_us(g) / 30 &&
            !member_is_read_only(n, id)) {
            return false;
        }
    }
    return list_length(&g->leases.busy) <= SHORT_PROOF_LEASES_MAX;
}

/* Also ourselves, by the same way: our own leases are no others. */
static void probe(struct group_state *g, uint64_t now)
{
    struct node *n = g->node;
    struct lease_message l = {
        .term = g->proof.term, .stamp = now, .index = now < g->leases.opens_us};

    if (now - g->proof.probed_us < AGAIN_US) {
        return;
    }
    g->proof.probed_us = now;
    if (is_short_proof_enough(g)) {
        l.us = short_proof_us(g);
        g->proof.short_probed_us = now;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        send_lease_message(n, n->members[i].id, MESSAGE_LEASE_PROBE, g->group,
                           &l);
    }
}

static bool has_spoken(const struct group_state *g, uint64_t id)
{
    return !groups_is_connected(g->node->groups, id) ||
           leader_proof_heard_at(&g->proof, id) != 0;
}

/* Has every member that may be alive and may write said what it holds? */
static bool all_have_spoken(const struct group_state *g)
{
    const struct node *n = g->node;
    uint64_t voters[NODES_MAX];
    unsigned n_voters = groups_voters(n->groups, g->group, voters);

    for (unsigned i = 0; i < n_voters; i++) {
        if (!has_spoken(g, voters[i])) {
            return false;
        }
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (groups_writes_through(n->groups, id) && !has_spoken(g, id)) {
            return false;
        }
    }
    return true;
}

static uint64_t proved_since(const struct group_state *g, uint64_t now)
{
    const struct node *n = g->node;
    uint64_t voters[NODES_MAX];
    unsigned n_voters = groups_voters(n->groups, g->group, voters);

    return leader_proof_since(&g->proof, voters, n_voters, n->env.node_id, now);
}

/* Returns true if a request from `peer` in `term` proves that no later leader
 * had been elected when it left: neither this node nor that voter had voted for
 * one, and every majority contains one of the two (tests/model/proof.pml). */
static bool proves_leadership(const struct group_state *g, uint64_t peer,
                              uint64_t term)
{
    const struct node *n = g->node;

    return term == g->proof.term && peer != n->env.node_id &&
           groups_is_majority_with(n->groups, g->group, peer);
}

/* Until when this node may promise anything. */
static uint64_t proved_until(const struct group_state *g, uint64_t now)
{
    uint64_t since = proved_since(g, now);

    return since +
           (since > g->proof.short_probed_us ? lease_us(g) : short_proof_us(g));
}

/* Keeps the proof fresh while requests depend on it. An unused proof would only
 * prolong the wait of the next leader. */
static void refresh_proof(struct group_state *g, uint64_t now)
{
    if (now - g->proof.needed_us < g->node->env.times.unused_us &&
        proved_until(g, now) < now + lease_us(g) / 2) {
        probe(g, now);
    }
}

/* ---- the leases of earlier terms ----------------------------------------- */

static void promise(struct group_state *g, uint64_t term, uint64_t us)
{
    promises_note(&g->promises, term, now_of(g) + lease_outlived_us(us));
}

/* A node forgets its promises when it restarts, and the majorities of old and
 * new members need not overlap. Returns when neither matters any more. */
static uint64_t unsettled_until(const struct group_state *g, uint64_t now)
{
    uint64_t age = groups_members_age_us(g->node->groups, g->group);
    uint64_t wait = lease_outlived_us(lease_us(g));

    return age < wait ? now + wait - age : now;
}

/* Ends this node's leases of the terms before `term`. Returns the report for
 * the leader of that term, as in struct lease_message. */
static uint64_t report_promises(struct group_state *g, uint64_t term)
{
    uint64_t now = now_of(g), until = unsettled_until(g, now);
    uint64_t promised = promises_before(&g->promises, term);

    if (!groups_term_is_stored(g->node->groups, g->group)) {
        return 0;
    }
    for_each_in_shard (db, g->node, g->group) {
        lease_end_earlier(db, term);
    }
    return 1 + (promised > until ? promised : until) - now;
}

/* A former leader that responds will send its table, which also saves fences.
 */
static bool expects_table(const struct group_state *g)
{
    const struct groups *groups = g->node->groups;

    return g->former != 0 && groups_is_connected(groups, g->former) &&
           groups_silent_ms(groups, g->former) < lease_us(g) / 1000;
}

/* Shortens the wait of a new leader to what the voters have reported. */
static void open_early(struct group_state *g, uint64_t now)
{
    uint64_t voters[NODES_MAX];
    unsigned n = groups_voters(g->node->groups, g->group, voters);
    uint64_t end = promises_end(&g->promises, voters, n);
    uint64_t settled = unsettled_until(g, now);

    if (end == UINT64_MAX) {
        probe(g, now);
    }
    end = end > settled ? end : settled;
    if (end < g->leases.opens_us) {
        g->leases.opens_us = end;
    }
}

/* ---- granting ------------------------------------------------------------ */

/* A grant of little use is made only when a better one may not come. Who still
 * waits then waits for somebody silent. */
static void step(struct group_state *g)
{
    uint64_t now = now_of(g);
    uint64_t end;

    if (!leads(g)) {
        return;
    }
    if (now < g->leases.opens_us && !expects_table(g)) {
        open_early(g, now);
    }
    if (!lease_table_is_open(&g->leases, now) ||
        !lease_table_waits(&g->leases, now)) {
        return;
    }
    g->leases.heard_all = g->leases.heard_all || all_have_spoken(g);
    g->leases.known = g->leases.known || g->leases.heard_all;
    end = proved_until(g, now);
    lease_table_step(&g->leases, now,
                     end > now + lease_us(g) / 4 ? end - now : 0);
    if (lease_table_waits(&g->leases, now)) {
        probe(g, now);
    }
    refresh_proof(g, now);
}

void leases_step(struct group_state *g)
{
    if (!g->leases.known && !g->leases.closed && !list_empty(&g->leases.busy)) {
        step(g);
    }
}

/* ---- from leader to leader ----------------------------------------------- */

static void ask_former(struct group_state *g, uint64_t now)
{
    struct lease_message l = {.term = g->proof.term};

    if (g->former != 0 && now - g->taking_us >= AGAIN_US) {
        g->taking_us = now;
        send_lease_message(g->node, g->former, MESSAGE_LEASE_TAKE, g->group,
                           &l);
    }
}

/* Who asks for a lease has read that its database was enrolled, so that entry
 * was committed before any grant, and whoever is elected later has it. */
static bool nobody_had_any(const struct group_state *g)
{
    const struct node *n = g->node;

    return n->groups != NULL && groups_is_new(n->groups, g->group);
}

void leases_leader_changed(struct group_state *g, uint64_t leader,
                           uint64_t term)
{
    const struct node *n = g->node;
    uint64_t now = now_of(g), opens = now;

    if (leader != n->env.node_id) {
        lease_table_close(&g->leases);
        g->former = leader != 0 ? leader : g->former;
        return;
    }
    if (term == g->leases.term) {
        lease_table_reopen(&g->leases);
        return;
    }
    if (term > 1 && !nobody_had_any(g)) {
        opens += lease_outlived_us(lease_us(g));
    }
    leader_proof_begin(&g->proof, term);
    promises_forget_reports(&g->promises);
    lease_table_begin(&g->leases, term, opens);
    g->leases.known = opens == now;
    g->leases.in_doubt = opens > now;
    if (opens > now) {
        g->taking_us = 0;
        ask_former(g, now);
    }
}

static void hand_over(struct group_state *g, uint64_t to, uint64_t term)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX - 4096u);
    if (lease_table_hand_over(&g->leases, term, now_of(g), &out) == 0) {
        send_to_node(g->node, to, MESSAGE_LEASE_TABLE, g->group, &out);
    }
    buf_close(&out);
}

/* Answers the questions of read_index.c. A question that needs a newer proof
 * gets a probe at once, unless one is under way. */
static void answer_reads(struct group_state *g)
{
    uint64_t now = now_of(g), proved = proved_since(g, now);

    if (read_index_answer(g, proved)) {
        if (proved >= g->proof.probed_us) {
            g->proof.probed_us = 0;
        }
        probe(g, now);
    }
}

static void on_read_ask(struct group_state *g, uint64_t peer,
                        const struct lease_message *l)
{
    struct lease_message answer = {.stamp = l->stamp, .term = l->term};

    if (!leads(g)) {
        return;
    }
    if (proves_leadership(g, peer, l->term)) {
        answer.index = groups_last_index(g->node->groups, g->group);
        send_lease_message(g->node, peer, MESSAGE_READ_INDEX, g->group,
                           &answer);
    } else {
        read_index_question(g, peer, l);
        answer_reads(g);
    }
}

static bool is_there(void *data, uint64_t id)
{
    const struct group_state *g = data;

    return groups_is_connected(g->node->groups, id);
}

static void take_over(struct group_state *g, const void *payload, size_t len)
{
    if (lease_table_take_over(&g->leases, payload, len, now_of(g)) == 0) {
        lease_table_drop_absent(&g->leases, is_there);
        step(g);
    }
}

/* ---- packets ------------------------------------------------------------- */

static void on_ask(struct group_state *g, uint64_t peer,
                   const struct lease_message *l)
{
    struct lease_message ask = *l;
    uint64_t now = now_of(g);

    if (!leads(g)) {
        return;
    }
    ask.us = proves_leadership(g, peer, l->term) ? lease_us(g) : 0;
    if (ask.us == 0) {
        g->proof.needed_us = now;
    }
    if (lease_table_is_open(&g->leases, now)) {
        refresh_proof(g, now); /* The probe travels beside a recall. */
    } else {
        ask_former(g, now);
    }
    (void)lease_table_ask(&g->leases, peer, &ask, now); /* it asks again */
    step(g);
    /* A far node needs nearly the whole lease, and so a recent proof. */
    if (groups_round_trip_us(g->node->groups, peer) > lease_us(g) / 4) {
        probe(g, now);
    }
}

static void on_probe(struct group_state *g, uint64_t peer,
                     const struct lease_message *l)
{
    struct node *n = g->node;
    struct lease_message alive = {.term = l->term, .stamp = l->stamp};

    if (n->groups == NULL || groups_term(n->groups, g->group) != l->term ||
        groups_leader(n->groups, g->group) != peer) {
        return;
    }
    if (l->index != 0) {
        alive.us = report_promises(g, l->term);
    }
    for_each_leased (db, n, g->group) {
        lease_claim(db);
    }
    promise(g, l->term,
            l->us != 0 && l->us < lease_us(g) ? l->us : lease_us(g));
    send_lease_message(n, peer, MESSAGE_LEASE_ALIVE, g->group, &alive);
}

/* Who does not lead has not listened to what was asked for before. */
static void on_alive(struct group_state *g, uint64_t peer,
                     const struct lease_message *l)
{
    uint64_t now = now_of(g);

    if (leads(g) && l->term == g->proof.term && l->stamp <= now) {
        leader_proof_heard(&g->proof, peer, l->term, l->stamp, now);
        if (l->us != 0 && l->us <= 2 * lease_us(g)) {
            promises_reported(&g->promises, peer, now + l->us - 1);
        }
        lease_table_alive(&g->leases, peer, l->stamp);
        step(g);
        answer_reads(g);
    }
}

static void on_grant_or_recall(struct group_state *g, uint64_t peer,
                               uint8_t kind, const struct lease_message *l)
{
    const struct node *n = g->node;
    struct machine_db *m = machine_find_uuid(&g->machine, &l->db);

    if (m == NULL || m->local == NULL || n->groups == NULL ||
        peer != groups_leader(n->groups, g->group)) {
        return;
    }
    if (kind == MESSAGE_LEASE_GRANT) {
        struct lease_message grant = *l;

        /* The database may have moved here with a transaction outstanding. The
         * leader of this shard knows nothing about the leases of another. */
        if (g->machine.moves.n_decided > 0 && lease_is_first(m->local)) {
            grant.in_doubt = true;
        }
        lease_granted(m->local, &grant);
        catalog_note_lease(g->node, m->local);
    } else {
        lease_recalled(m->local, l->epoch);
    }
}

static void on_lease(struct group_state *g, uint64_t peer, uint8_t kind,
                     const struct lease_message *l)
{
    switch (kind) {
    case MESSAGE_LEASE_ASK:
        on_ask(g, peer, l);
        break;
    case MESSAGE_LEASE_RELEASE:
        lease_table_release(&g->leases, peer, l);
        step(g);
        break;
    case MESSAGE_LEASE_PROBE:
        on_probe(g, peer, l);
        break;
    case MESSAGE_LEASE_ALIVE:
        on_alive(g, peer, l);
        break;
    case MESSAGE_READ_ASK:
        on_read_ask(g, peer, l);
        break;
    case MESSAGE_READ_INDEX:
        read_index_packet(g, l);
        break;
    case MESSAGE_LEASE_TAKE:
        hand_over(g, peer, l->term);
        break;
    default:
        on_grant_or_recall(g, peer, kind, l);
        break;
    }
}

void leases_packet(struct group_state *g, uint64_t peer, uint8_t kind,
                   const void *payload, size_t len)
{
    struct lease_message l;

    if (kind == MESSAGE_LEASE_TABLE) {
        if (peer == g->former && leads(g)) {
            take_over(g, payload, len);
        }
    } else if (lease_message_decode(payload, len, &l) == 0) {
        on_lease(g, peer, kind, &l);
    }
}

void leases_peer_down(struct group_state *g, uint64_t peer)
{
    lease_table_drop(&g->leases, peer);
}

bool leases_take_back(struct group_state *g, uint64_t id)
{
    uint64_t now = now_of(g);
    bool done = lease_table_is_open(&g->leases, now) &&
                lease_table_leaves(&g->leases, id, now);

    step(g); /* it may not know of a lease that the table has */
    return done;
}

static bool has_database(void *data, const struct uuid *db)
{
    struct group_state *g = data;

    return machine_find_uuid(&g->machine, db) != NULL;
}

void leases_tick(struct node *n)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        struct group_state *g = &n->group[i];
        unsigned databases = g->machine.n_dbs;

        /* The margin spares a large shard a sweep for each drop. */
        if (g->caught_up && g->leases.by_db.count > databases + databases / 8) {
            lease_table_sweep(&g->leases, has_database);
        }
    }
}

/* A lease table's `send`. */
static void send_word(void *data, uint64_t to, enum message_kind kind,
                      struct lease_message *l)
{
    struct group_state *g = data;

    if (kind == MESSAGE_LEASE_GRANT) {
        promise(g, g->proof.term, lease_us(g));
    }
    l->term = g->proof.term;
    l->index = grant_index(g, &l->db);
    send_lease_message(g->node, to, (uint8_t)kind, g->group, l);
}

void leases_init(struct group_state *g)
{
    lease_table_init(&g->leases, g, send_word);
}
