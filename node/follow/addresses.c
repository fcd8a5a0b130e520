/* A member with -bind-follow announces that address to each peer that connects,
 * so that a later token can name the member while it is down. A node that
 * creates a token also asks all members, because an announcement can be lost,
 * or be older than a restart without the flag.
 *
 * A member of version 1.3.0 announces nothing. For a member that it has never
 * heard from, a node assumes its own port. A follower skips a wrong address.
 *
 * While a member has followers, it repeats the announcement with their number
 * once a second. A number that is not repeated expires. */
#include "node/follow/addresses.h"

#include <stdio.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/follow/followers.h"
#include "node/options/network.h"
#include "replication/lease/lease.h"
#include "wire/follower_address.h"

#define ANSWER_WAIT_US 1000000u
#define COUNT_VALID_US 3500000u

struct announcement {
    uint64_t node, heard_us;
    char bind[ADDRESS_MAX];
    uint32_t followers;
};

struct follower_addresses {
    uint64_t asked_us;
    struct announcement all[NODES_MAX];
};

static struct follower_addresses *table_of(struct node *n)
{
    if (n->follower_addresses == NULL) {
        n->follower_addresses = must_alloc(sizeof *n->follower_addresses);
    }
    return n->follower_addresses;
}

static struct announcement *find(struct node *n, uint64_t id)
{
    struct announcement *all = table_of(n)->all;

    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (all[i].node == id) {
            return &all[i];
        }
    }
    return NULL;
}

/* A new member takes an unused entry, or that of a former member. */
static void record(struct node *n, uint64_t id, const char *bind,
                   uint32_t followers)
{
    struct announcement *all = table_of(n)->all, *a = find(n, id);

    for (unsigned i = 0; a == NULL && i < NODES_MAX; i++) {
        a = member_find(n, all[i].node) == NULL ? &all[i] : NULL;
    }
    if (a != NULL) {
        *a = (struct announcement){id, lease_clock_us(&n->env), "", followers};
        snprintf(a->bind, sizeof a->bind, "%s", bind);
    }
}

static void announce(struct node *n, uint64_t to, bool wants_reply)
{
    struct follower_address m = {.wants_reply = wants_reply,
                                 .followers = followers_count(n)};
    struct buf out;

    snprintf(m.bind, sizeof m.bind, "%s", n->options->follow);
    buf_init(&out, PACKET_BYTES_MAX);
    if (follower_address_encode(&m, &out) == 0) {
        send_to_node(n, to, MESSAGE_EXTENSION, 0, &out);
    }
    buf_close(&out);
}

/* A node discards messages until it has recorded the connection. The later of
 * the two therefore needs a reply. */
void followers_greet(struct node *n, uint64_t peer)
{
    if (n->options->follow[0] != '\0') {
        announce(n, peer, true);
    }
}

void followers_receive_address(struct node *n, uint64_t peer, const void *body,
                               size_t len)
{
    struct follower_address m;

    if (follower_address_decode(body, len, &m) == 0) {
        record(n, peer, m.bind, m.followers);
        if (m.wants_reply) {
            announce(n, peer, false);
        }
    }
}

void followers_tick(struct node *n)
{
    if (followers_count(n) > 0) {
        announce(n, ALL_PEERS, false);
    }
}

unsigned followers_in_cluster(struct node *n)
{
    unsigned count = followers_count(n);

    for (unsigned i = 0; n->follower_addresses != NULL && i < NODES_MAX; i++) {
        const struct announcement *a = &n->follower_addresses->all[i];

        if (a->node != n->env.node_id &&
            lease_clock_us(&n->env) - a->heard_us < COUNT_VALID_US) {
            count += a->followers;
        }
    }
    return count;
}

/* ---- the list ------------------------------------------------------------ */

/* Adds the port of `bind` at the host of `host_of`, unless that is no valid
 * address, or the list has it or is full. */
static void add(struct follower_sources *out, const char *host_of,
                const char *bind)
{
    const char *end = strrchr(host_of, ':'), *port = strrchr(bind, ':');
    struct follower_sources one;
    char text[2 * ADDRESS_MAX];

    if (end == NULL || port == NULL) {
        return;
    }
    snprintf(text, sizeof text, "%.*s%s", (int)(end - host_of), host_of, port);
    if (follower_sources_parse(text, &one)) {
        follower_sources_add(out, one.address[0]);
    }
}

void follower_addresses_known(struct node *n, struct follower_sources *out)
{
    const struct registry *registry = &n->group[0].machine.registry;

    record(n, n->env.node_id, n->options->follow, 0);
    out->count = 0;
    for (unsigned i = 0; i < registry->n; i++) {
        const struct registered *m = &registry->members[i];
        const struct announcement *a = find(n, m->info.id);

        if (!m->leaving && a != NULL) {
            add(out, options_is_wildcard(a->bind) ? m->info.address : a->bind,
                a->bind);
        }
    }
}

bool follower_addresses_list(struct node *n, uint64_t since_us,
                             struct follower_sources *out)
{
    const struct registry *registry = &n->group[0].machine.registry;
    struct follower_addresses *table = table_of(n);
    uint64_t now = lease_clock_us(&n->env);
    bool is_complete = true;

    if (table->asked_us < since_us) {
        table->asked_us = now;
        announce(n, ALL_PEERS, true);
    }
    follower_addresses_known(n, out);
    for (unsigned i = 0; i < registry->n; i++) {
        const struct registered *m = &registry->members[i];
        const struct announcement *a = find(n, m->info.id);

        is_complete &= m->leaving || (a != NULL && a->heard_us >= since_us);
        if (!m->leaving && a == NULL) {
            add(out, m->info.address, n->options->follow);
        }
    }
    return is_complete || now >= table->asked_us + ANSWER_WAIT_US;
}
