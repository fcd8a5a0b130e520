/* A peer refuses a second process while the first one is connected. That alone
 * would not last: the clone would get in when the connection next breaks. So
 * the peer also proves that both processes have run at the same time, and the
 * clone then marks its store and stops permanently.
 *
 * Silence proves nothing, and neither do packets, which a slow link can deliver
 * long after their sender has died. The proof is a link report that echoes a
 * time of this node's clock after the second process appeared.
 *
 * A node connects to no peer while it is suspected, or just after it has moved.
 * A clone therefore cannot enter through one peer that misses the original, and
 * clones of several hosts do not form a majority before their verdict. */
#include "consensus/duplicates.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "consensus/groups_internal.h"

/* A node that has moved dials the old addresses of its peers in this time. */
#define MOVED_WAIT_MS 2000u
/* A refused node dials both addresses of the peer again in this time. */
#define SUSPICION_MS 6000u
/* The two clocks of an echo run at slightly different rates. */
#define ECHO_MARGIN_US 100000u
/* Another newcomer can replace the record of one that has not returned. */
#define NEWCOMER_US 10000000u
/* Both nodes dial, so a new connection can be followed by a second hello. */
#define CROSSED_DIALS_MS 5000u

/* ---- this node ----------------------------------------------------------- */

static void explain(const struct groups *g, char *why, size_t size)
{
    snprintf(why, size,
             "%s is a copy of the Raft directory of node %" PRIu64
             ", which was running elsewhere at the same time. This host cannot "
             "be a member with it. To use its databases for a separate "
             "cluster, run marmot -cleanup, and change the peers, the secret "
             "and the archive. If the original cluster is lost, run marmot "
             "recover",
             g->options.path, g->options.node_id);
}

static bool has_moved(const struct groups_options *o)
{
    for (unsigned i = 0; i < o->n_members; i++) {
        if (o->members[i].id == o->node_id) {
            return o->registered && o->advertise != NULL &&
                   strcmp(o->members[i].address, o->advertise) != 0;
        }
    }
    return false;
}

/* The mark is a cluster id, so it ends when marmot recover changes the id. */
int duplicates_init(struct groups *g, char *why, size_t size)
{
    const struct uuid *cluster = &g->identity.cluster;
    struct buf mark;
    int rv;

    g->duplicate.moved = has_moved(&g->options);
    buf_init(&mark, PACKET_BYTES_MAX);
    rv = store_note(g->store, STORE_DUPLICATE, &mark);
    if (rv != 0) {
        snprintf(why, size, "cannot read `" STORE_DUPLICATE "` in store.db: %s",
                 err_str(rv));
    } else if (mark.len == sizeof cluster->b &&
               memcmp(mark.data, cluster->b, mark.len) == 0) {
        explain(g, why, size);
        rv = ERR_MISMATCH;
    }
    buf_close(&mark);
    return rv;
}

static void on_marked(struct store_write *write)
{
    char why[1024];

    explain(write->data, why, sizeof why);
    groups_fatal(write->data, why);
}

void duplicates_refused(struct member *m, enum refusal reason)
{
    struct groups *g = m->all;
    struct duplicate_self *self = &g->duplicate;

    /* A process that has been connected to this member is not the newcomer. */
    if (m->now.node_id != 0 || self->proven || g->state != GROUPS_RUNNING) {
        return;
    }
    if (reason == REFUSED_SUSPECTED) {
        m->duplicate.suspects_until_ms = groups_now(g) + SUSPICION_MS;
    } else if (reason == REFUSED_DUPLICATE) {
        self->proven = true;
        self->write = (struct store_write){.kind = STORE_NOTE,
                                           .key = STORE_DUPLICATE,
                                           .bytes = g->identity.cluster.b,
                                           .len = sizeof g->identity.cluster.b,
                                           .done = on_marked,
                                           .data = g};
        store_push(g->store, &self->write);
    }
}

static bool may_be_duplicate(const struct groups *g)
{
    uint64_t now = groups_now(g);

    for (unsigned i = 0; i < g->n_members; i++) {
        if (now < g->members[i].duplicate.suspects_until_ms) {
            return true;
        }
    }
    return g->duplicate.proven ||
           (g->duplicate.moved &&
            (!g->booted || now - g->boot_ms < MOVED_WAIT_MS));
}

/* ---- its peers ----------------------------------------------------------- */

/* A clone of a machine's memory has the same start as the original. */
static bool is_second_process(const struct member *m, const struct hello *peer)
{
    return m->up && uuid_equal(&peer->store, &m->now.store) &&
           uuid_equal(&peer->cluster, &m->all->identity.cluster) &&
           (peer->starts != m->now.starts ||
            links_steady_ms(m) > CROSSED_DIALS_MS);
}

static void refuse_second_process(struct member *m, const struct hello *peer,
                                  char *why, size_t size)
{
    struct duplicate_peer *d = &m->duplicate;
    uint64_t now = clock_us();

    if (d->seen_us == 0 ||
        (d->starts != peer->starts && now - d->seen_us > NEWCOMER_US)) {
        d->starts = peer->starts;
        d->seen_us = now;
    }
    if (d->starts != peer->starts ||
        !links_ran_after(m, d->seen_us + ECHO_MARGIN_US)) {
        snprintf(why, size,
                 "node %" PRIu64 " " REFUSAL_SUSPECTED
                 ". After a restart, that connection ends within seconds",
                 m->id);
        return;
    }
    d->seen_us = 0;
    snprintf(why, size,
             "node %" PRIu64 " " REFUSAL_DUPLICATE
             ". The connected process remains the member. Stop the other one, "
             "which advertises %s and has a copy of the Raft directory",
             m->id, peer->advertise);
    log_warn("duplicate_node", "node=%" PRIu64 " why=\"%s\"", m->id, why);
}

/* A connected member also dials this node when it looks for an absent member at
 * an address from its flags, or at an address that this node has taken over. */
static bool seeks_other_member(const struct member *m, const struct hello *peer)
{
    return peer->starts == m->now.starts &&
           !hello_is_for(peer->features, &m->all->identity.store);
}

/* If the hello names another store, its sender hangs up after the answer. A
 * hello that names none could also come from a clone of the member's memory, so
 * it is refused, with a text that accuses nobody. */
static bool may_answer_seeker(const struct member *m, const struct hello *peer,
                              char *why, size_t size)
{
    if (peer->features >> HELLO_FLAG_BITS != 0) {
        return true;
    }
    snprintf(why, size,
             "node %" PRIu64 " " REFUSAL_OF_ITSELF
             "is already connected to node %" PRIu64,
             m->all->options.node_id, m->id);
    return false;
}

bool duplicates_accept(struct member *m, const struct hello *peer, char *why,
                       size_t size)
{
    if (is_second_process(m, peer)) {
        if (seeks_other_member(m, peer)) {
            return may_answer_seeker(m, peer, why, size);
        }
        refuse_second_process(m, peer, why, size);
        return false;
    }
    if (!m->up) {
        m->duplicate.seen_us = 0;
    }
    /* A member sends a hello only if it has no connection to this node id. A
     * clone of that member has another start. */
    if (peer->starts == m->store.starts) {
        m->duplicate.suspects_until_ms = 0;
    }
    if (may_be_duplicate(m->all)) {
        snprintf(why, size,
                 "node %" PRIu64 " " REFUSAL_OF_ITSELF
                 "is checking for another process with its identity",
                 m->all->options.node_id);
        return false;
    }
    return true;
}
