/* The stored names are resolved in a job of their own, because a name server
 * that no longer answers for them must not delay the search. Only resolved
 * addresses and identical names are compared: `db1` can stand for another host
 * than the stored `db1.example`. */
#include "node/cluster/locator.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "consensus/transport/address.h"
#include "node/cluster/membership.h"
#include "node/cluster/rejoin.h"
#include "node/core/members.h"
#include "node/options/peer_addresses.h"

/* The node searches in each of the first seconds, and then at this interval. */
#define SEARCH_EVERY_S 5u

struct locator {
    /* Bit i is set if the address in node.roster->members[i] is withheld. */
    uint64_t withheld;
    bool moved;       /* This start has another address than the stored one. */
    unsigned seconds; /* Some member has been missing for this long. */
    /* Each of the two jobs is NULL unless it is under way. */
    struct detached *lookup, *comparison;
};

struct locator *locator_new(void)
{
    return must_alloc(sizeof(struct locator));
}

/* A job can outlive the node, so it has copies of its input. */
struct list_lookup {
    struct node *node;
    char names[PEER_LIST_BYTES];
    struct peer_addresses listed;
};

struct comparison {
    struct node *node;
    struct roster roster;
    struct peer_addresses listed, stored;
    bool overlaps;
};

/* If an earlier start has withheld an address, only its member can release it.
 */
static bool was_withheld(const struct roster *r, unsigned i)
{
    return (r->withheld >> i & 1) != 0;
}

/* ---- withholding --------------------------------------------------------- */

bool locator_withholds(const struct node *n, const struct groups_member *m)
{
    for (unsigned i = 0; i < n->roster->n; i++) {
        const struct member_info *stored = &n->roster->members[i];
        if ((n->locator->withheld >> i & 1) != 0 && stored->id == m->id &&
            strcmp(stored->address, m->address) == 0) {
            return true;
        }
    }
    return false;
}

static bool list_spells_member(const struct node *n)
{
    const struct roster *r = n->roster;

    for (unsigned i = 0; i < r->n; i++) {
        if (!was_withheld(r, i) &&
            peer_addresses_has(n->options->peers, r->members[i].address)) {
            return true;
        }
    }
    return false;
}

void locator_open(struct node *n)
{
    const struct options *o = n->options;
    const struct groups_member *self = member_find(n, o->node_id);

    if (o->peers[0] == '\0') {
        return;
    }
    n->locator->withheld = n->roster->withheld;
    n->locator->moved = strcmp(self->address, o->advertise) != 0;
    if (n->locator->moved && !list_spells_member(n)) {
        log_info("address_changed", "from=%s to=%s", self->address,
                 o->advertise);
        for (unsigned i = 0; i < n->roster->n; i++) {
            n->locator->withheld |=
                (uint64_t)(n->roster->members[i].id != self->id) << i;
        }
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        struct groups_member *m = &n->members[i];
        m->withheld = locator_withholds(n, m);
        if (m->withheld) {
            m->other[0] = '\0'; /* It is what the stored name resolved to. */
        }
    }
}

static void release(struct node *n, uint64_t members)
{
    if ((n->locator->withheld & members) != 0) {
        n->locator->withheld &= ~members;
        membership_release(n);
    }
}

static void release_connected(struct node *n)
{
    for (unsigned i = 0; i < n->roster->n; i++) {
        const struct member_info *m = &n->roster->members[i];
        if (groups_is_connected_at(n->groups, m->id, m->address)) {
            release(n, UINT64_C(1) << i);
        }
    }
}

static bool is_running(const struct node *n)
{
    return n->groups != NULL && !n->stopping;
}

static void compare(void *job)
{
    struct comparison *c = job;

    for (unsigned i = 0; i < c->roster.n && !c->overlaps; i++) {
        if (!was_withheld(&c->roster, i)) {
            peer_addresses_find(c->roster.members[i].address, NULL, &c->stored);
            c->overlaps = peer_addresses_overlap(&c->stored, &c->listed);
        }
    }
}

static void on_compared(void *job)
{
    const struct comparison *c = job;

    c->node->locator->comparison = NULL;
    if (c->overlaps && is_running(c->node)) {
        release(c->node, ~c->roster.withheld);
    }
}

static void start_comparison(struct node *n,
                             const struct peer_addresses *listed)
{
    struct comparison c = {.node = n, .roster = *n->roster, .listed = *listed};

    if (n->locator->comparison == NULL &&
        (n->locator->withheld & ~n->roster->withheld) != 0) {
        (void)detached_start(n->loop, &c, sizeof c, compare, on_compared,
                             &n->locator->comparison);
    }
}

/* ---- searching ----------------------------------------------------------- */

static void look_up(void *job)
{
    struct list_lookup *l = job;

    peer_addresses_find(l->names, NULL, &l->listed);
}

static void on_looked_up(void *job)
{
    const struct list_lookup *l = job;
    struct node *n = l->node;
    char address[ADDRESS_MAX];

    n->locator->lookup = NULL;
    if (!is_running(n)) {
        return;
    }
    for (unsigned i = 0; i < l->listed.n; i++) {
        address_text(&l->listed.at[i], address, sizeof address);
        groups_identify(n->groups, address, &(struct uuid){0});
    }
    start_comparison(n, &l->listed);
}

static void start_lookup(struct node *n)
{
    struct list_lookup l = {.node = n};

    snprintf(l.names, sizeof l.names, "%s", n->options->peers);
    (void)detached_start(n->loop, &l, sizeof l, look_up, on_looked_up,
                         &n->locator->lookup);
}

/* A member that has moved alone dials this node. If it does not, it withholds
 * this node's address, and may be a copy. */
static bool may_follow(const struct node *n, const struct groups_member *m,
                       const struct meet *who)
{
    return n->locator->moved || m->withheld ||
           strcmp(m->address, who->address) == 0;
}

void locator_identified(struct node *n, const char *address,
                        const struct meet *who)
{
    const struct groups_member *m = member_find(n, who->id);

    if (m != NULL && uuid_equal(&m->store, &who->store) &&
        may_follow(n, m, who)) {
        groups_found(n->groups, m->id, address);
    }
    rejoin_check_peer(n, who);
}

static bool all_are_connected(const struct node *n)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        if (!member_reached(n, n->members[i].id)) {
            return false;
        }
    }
    return true;
}

void locator_tick(struct node *n)
{
    struct locator *l = n->locator;

    if (n->options->peers[0] == '\0' || !is_running(n)) {
        return;
    }
    release_connected(n);
    l->seconds = all_are_connected(n) ? 0 : l->seconds + 1;
    if (l->seconds > 0 && l->lookup == NULL &&
        (l->seconds < SEARCH_EVERY_S || l->seconds % SEARCH_EVERY_S == 0)) {
        start_lookup(n);
    }
}

void locator_close(struct node *n)
{
    if (n->locator->lookup != NULL) {
        detached_forget(n->locator->lookup);
    }
    if (n->locator->comparison != NULL) {
        detached_forget(n->locator->comparison);
    }
}
