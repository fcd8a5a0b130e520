/* Each node sends every connected member a *report* twice a second, and at the
 * next tick if its flags change. A member is *heard* if it is connected and has
 * sent something within half an election timeout. The report counts the voters
 * and replicas that its sender hears, and that count is valid for 1.5 s.
 *
 * A report also *echoes* the timestamp of the last report in the other
 * direction, plus the time since its arrival. The receiver subtracts the echo
 * from its own clock to get the round trip, and uses the least of the last
 * eight.
 *
 * A member *fails* if it loses a shard's leadership while it is not heard.
 * After a second failure it is on *probation*: it is given no shard until it
 * has been heard for 10 s without a pause. Each further failure doubles that
 * time, up to 160 s. A failure after ten minutes without one starts a new
 * count. */
#include "consensus/links.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "consensus/groups_internal.h"

#define REPORT_MS 500u
#define REPORT_VALID_US 1500000u
/* A new connection gets this many rounds of each repeated message. */
#define FIRST_ROUNDS 3u

/* A member that returns connects to its peers at different times, so a better
 * view counts only when it has lasted. */
#define BETTER_MS 3000u

/* The wait after the second failure. It doubles with each further one. */
#define PROBATION_MS 10000u
#define PROBATION_DOUBLINGS_MAX 4u
#define FAILURES_FORGOTTEN_MS 600000u

unsigned links_stretch(const struct member *m)
{
    unsigned own = m->link.offered, other = m->link.report.stretch;
    unsigned least = own < other ? own : other;

    return least > 0 ? least : 1;
}

/* Returns how much later a message with this period may arrive from `m`. */
static unsigned allowance_ms(const struct member *m, unsigned period_ms)
{
    return m->link.offered > 0 ? (m->link.offered - 1) * period_ms : 0;
}

bool links_is_heard(const struct member *m)
{
    const struct groups *g = m->all;

    return m->self || (m->ready && transport_silent_ms(g->transport, m->id) <
                                       g->options.election_ms / 2 +
                                           allowance_ms(m, PING_MS));
}

static struct link_report own_report(const struct groups *g)
{
    bool fit = g->state == GROUPS_RUNNING && leadership_wanted(g);
    struct link_report r = {.flags = (g->options.witness ? LINK_WITNESS : 0) |
                                     (fit ? 0 : LINK_UNFIT) | LINK_FRAGMENTS};

    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];
        if (m->id != 0 && !m->leaving && links_is_heard(m)) {
            r.voters += !m->replica;
            r.replicas += m->replica;
        }
    }
    return r;
}

/* One voter counts for more than all replicas. */
static unsigned reach_of(const struct link_report *r)
{
    return r->voters * (NODES_MAX + 1u) + r->replicas;
}

static bool has_report(const struct member *m)
{
    return m->link.received_us != 0 &&
           clock_us() - m->link.received_us <
               REPORT_VALID_US + allowance_ms(m, REPORT_MS) * UINT64_C(1000);
}

/* This node's own entry holds its own report. */
static unsigned own_reach(const struct groups *g)
{
    return reach_of(&g->members[g->self].link.report);
}

static void send_report(struct member *m, struct link_report r)
{
    uint8_t bytes[LINK_REPORT_BYTES];

    r.stretch = (uint16_t)m->link.offered;
    r.sent_us = clock_us();
    if (m->link.received_us != 0) {
        r.echo_us = m->link.report.sent_us + (r.sent_us - m->link.received_us);
    }
    link_report_encode(&r, bytes);
    m->link.sent_ms = m->sent_ms = groups_now(m->all);
    (void)transport_send(m->all->transport, m->id, PACKET_LINK, 0, bytes,
                         sizeof bytes);
}

/* Keeps in *since_ms the time since which `holds` has been true, or 0. */
static void track(uint64_t *since_ms, bool holds, uint64_t now)
{
    if (!holds || *since_ms == 0) {
        *since_ms = holds ? now : 0;
    }
}

/* Returns the connected replicas and this node, as a bit for each slot, or 0 if
 * this node is none of them. A demoted node counts once it has no vote left. */
static uint64_t find_replicas(const struct groups *g)
{
    uint64_t slots = 0, voters[NODES_MAX];

    if (!g->members[g->self].replica) {
        return 0;
    }
    for (unsigned i = 0; i < g->n_members; i++) {
        const struct member *m = &g->members[i];

        slots |= (uint64_t)(m->replica && (m->self || m->ready)) << i;
    }
    for (unsigned shard = 0; shard < g->options.shards; shard++) {
        for (unsigned k = groups_voters(g, shard, voters); k > 0; k--) {
            const struct member *m = groups_peek_member(g, voters[k - 1]);

            slots &= m == NULL ? slots : ~(UINT64_C(1) << (m - g->members));
        }
    }
    return (slots >> g->self & 1) != 0 ? slots : 0;
}

/* Returns true if the offer has changed. A new link first measures its round
 * trip, and the search for a clone needs prompt reports (duplicates.c). */
static bool offer_stretch(struct member *m, uint64_t replicas)
{
    struct link *link = &m->link;
    bool stretches = (replicas >> (m - m->all->members) & 1) != 0 &&
                     link->samples >= LINK_SAMPLES &&
                     link->report.stretch != 0 && m->duplicate.seen_us == 0;
    unsigned offer =
        stretches ? (unsigned)__builtin_popcountll(replicas) - 1 : 1;

    if (offer == link->offered) {
        return false;
    }
    link->offered = offer;
    transport_allow_quiet(m->all->transport, m->id, allowance_ms(m, PING_MS));
    return true;
}

void links_tick(struct groups *g)
{
    uint64_t replicas = find_replicas(g);
    struct link_report own = own_report(g);
    uint64_t now = groups_now(g);
    bool changed = own.flags != g->members[g->self].link.report.flags;

    g->members[g->self].link.report = own;
    for (unsigned i = 0; i < g->n_members; i++) {
        struct member *m = &g->members[i];
        struct link *link = &m->link;
        if (m->id == 0 || m->self) {
            continue;
        }
        track(&link->steady_ms, links_is_heard(m), now);
        track(&link->better_ms,
              has_report(m) && reach_of(&link->report) > reach_of(&own), now);
        link->failing = link->failing && link->steady_ms == 0;
        if (m->ready &&
            (offer_stretch(m, replicas) || changed || link->sent_ms == 0 ||
             now - link->sent_ms >= (uint64_t)REPORT_MS * links_stretch(m))) {
            send_report(m, own);
        }
    }
}

void links_receive(struct member *m, const void *bytes, size_t len)
{
    struct link *link = &m->link;
    uint64_t now = clock_us();

    if (link_report_decode(bytes, len, &link->report) != 0) {
        return;
    }
    if (link->received_us == 0) {
        link->sent_ms = 0; /* The peer gets its first measurement at once. */
        link->first_ms = groups_now(m->all);
    }
    link->received_us = now;
    link->witness = (link->report.flags & LINK_WITNESS) != 0;
    if (link->report.echo_us != 0) {
        /* The two clocks run at slightly different rates. */
        link->round_trips_us[link->samples++ % LINK_SAMPLES] =
            link->report.echo_us < now ? now - link->report.echo_us : 1;
    }
}

void links_reset(struct member *m)
{
    m->link.received_us = m->link.sent_ms = 0;
    m->link.samples = m->link.offered = 0;
    memset(m->link.round_trips_us, 0, sizeof m->link.round_trips_us);
}

uint64_t links_steady_ms(const struct member *m)
{
    return m->link.steady_ms == 0 ? 0 : groups_now(m->all) - m->link.steady_ms;
}

/* An echo leaves out the time on the network, so it is never later than the
 * moment at which it was sent. */
bool links_ran_after(const struct member *m, uint64_t us)
{
    return m->link.received_us != 0 && m->link.report.echo_us > us;
}

static uint64_t probation_ms(const struct link *link)
{
    unsigned doublings = link->failures - 2;

    if (link->failures < 2) {
        return 0;
    }
    return (uint64_t)PROBATION_MS
           << (doublings < PROBATION_DOUBLINGS_MAX ? doublings
                                                   : PROBATION_DOUBLINGS_MAX);
}

/* A node that hears no majority is cut off itself, and blames nobody. */
void links_leader_lost(struct member *m)
{
    struct groups *g = m->all;
    struct link *link = &m->link;
    uint64_t now = groups_now(g);

    if (links_is_heard(m) || link->failing ||
        own_report(g).voters <= g->n_voters / 2) {
        return;
    }
    if (now - link->failed_ms >= FAILURES_FORGOTTEN_MS) {
        link->failures = 0;
    }
    link->failures++;
    link->failed_ms = now;
    link->failing = true;
    link->steady_ms = 0;
    if (probation_ms(link) > 0) {
        log_warn("unstable_leader",
                 "node=%" PRIu64
                 " failures=%u why=\"it is given shards to "
                 "lead only after it has been reachable for %u s\"",
                 m->id, link->failures, (unsigned)(probation_ms(link) / 1000));
    }
}

void links_forgive(struct member *m)
{
    m->link.failures = 0;
}

bool links_on_probation(const struct member *m)
{
    const struct link *link = &m->link;

    return probation_ms(link) > 0 &&
           (link->steady_ms == 0 ||
            groups_now(m->all) - link->steady_ms < probation_ms(link));
}

bool links_has_reported(const struct member *m)
{
    return m->link.received_us != 0;
}

bool links_is_unfit(const struct member *m)
{
    return has_report(m) && (m->link.report.flags & LINK_UNFIT) != 0;
}

bool links_hears_fewer(const struct member *m)
{
    return has_report(m) && reach_of(&m->link.report) < own_reach(m->all);
}

bool links_lacks_majority(const struct member *m)
{
    return has_report(m) && m->link.report.voters <= m->all->n_voters / 2;
}

bool links_hears_more(const struct member *m)
{
    return m->link.better_ms != 0 &&
           groups_now(m->all) - m->link.better_ms >= BETTER_MS;
}

uint64_t links_round_trip_us(const struct member *m)
{
    uint64_t least = 0;

    for (unsigned i = 0; i < LINK_SAMPLES; i++) {
        uint64_t us = m->link.round_trips_us[i];
        least = us != 0 && (least == 0 || us < least) ? us : least;
    }
    return least;
}

uint64_t links_last_round_trip_us(const struct member *m)
{
    return m->link.round_trips_us[(m->link.samples - 1) % LINK_SAMPLES];
}

/* ---- questions from node/ ------------------------------------------------ */

uint64_t groups_round_trip_us(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m == NULL ? 0 : links_round_trip_us(m);
}

unsigned groups_stretch(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m == NULL ? 1 : links_stretch(m);
}

uint64_t groups_link_age_ms(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m == NULL || !links_has_reported(m)
               ? 0
               : groups_now(g) - m->link.first_ms;
}

/* A peer can miss the first messages of a connection. */
bool groups_is_due(const struct groups *g, uint64_t id, unsigned round,
                   uint64_t period_us)
{
    const struct member *m = groups_peek_member(g, id);

    return m == NULL || (round + id) % links_stretch(m) == 0 ||
           groups_link_age_ms(g, id) < FIRST_ROUNDS * period_us / 1000;
}

/* Returns the round trip within which a majority of the voters answers. */
static uint64_t majority_round_trip_us(const struct groups *g, unsigned group)
{
    uint64_t ids[NODES_MAX], us[NODES_MAX], least = 0;
    unsigned n = groups_voters(g, group, ids);

    for (unsigned i = 0; i < n; i++) {
        us[i] = groups_round_trip_us(g, ids[i]);
    }
    for (unsigned i = 0; i < n; i++) {
        unsigned within = 1; /* This node is one of them. */
        for (unsigned k = 0; k < n; k++) {
            within += us[k] != 0 && us[k] <= us[i];
        }
        if (within > n / 2 && (least == 0 || us[i] < least)) {
            least = us[i];
        }
    }
    return least;
}

uint64_t groups_distance_us(const struct groups *g, unsigned group)
{
    uint64_t leader = g->groups[group]->leader;

    return leader == g->options.node_id ? majority_round_trip_us(g, group)
                                        : groups_round_trip_us(g, leader);
}

bool groups_is_congested(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && links_is_heard(m) &&
           (!has_report(m) || bulk_is_arriving(m) ||
            links_last_round_trip_us(m) >= REPORT_VALID_US);
}

bool groups_is_witness(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && (m->self ? g->options.witness : m->link.witness);
}
