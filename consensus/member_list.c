/* The cluster's id and member list, and that list as a Raft configuration. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"

struct member *groups_member(struct groups *g, uint64_t id)
{
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].id == id) {
            return &g->members[i];
        }
    }
    return NULL;
}

const struct member *groups_peek_member(const struct groups *g, uint64_t id)
{
    for (unsigned i = 0; id != 0 && i < g->n_members; i++) {
        if (g->members[i].id == id) {
            return &g->members[i];
        }
    }
    return NULL;
}

bool groups_never_leads(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && m->never_leads;
}

bool groups_writes_through(const struct groups *g, uint64_t id)
{
    const struct member *m = groups_peek_member(g, id);

    return m != NULL && m->write_through;
}

unsigned members_ready_voters(const struct groups *g)
{
    unsigned n = 0;

    for (unsigned i = 0; i < g->n_members; i++) {
        n += !g->members[i].replica &&
             (g->members[i].self || g->members[i].ready);
    }
    return n;
}

static int by_id(const void *a, const void *b)
{
    const struct member *x = a, *y = b;

    return (x->id > y->id) - (x->id < y->id);
}

static int fill(struct groups *g, char *why, size_t why_size)
{
    const struct groups_options *o = &g->options;

    if (o->n_members == 0 || o->n_members > NODES_MAX) {
        snprintf(why, why_size, "a cluster has 1 to %d members, not %u",
                 NODES_MAX, o->n_members);
        return -EINVAL;
    }
    for (unsigned i = 0; i < o->n_members; i++) {
        const struct groups_member *from = &o->members[i];
        g->members[i].all = g;
        g->members[i].id = from->id;
        g->members[i].replica = from->replica;
        g->members[i].leaving = from->leaving;
        g->members[i].self = from->id == o->node_id;
    }
    g->n_members = o->n_members;
    qsort(g->members, g->n_members, sizeof *g->members, by_id);
    for (unsigned i = 0; i < g->n_members; i++) {
        if (g->members[i].id == 0 ||
            (i > 0 && g->members[i].id == g->members[i - 1].id)) {
            snprintf(why, why_size,
                     "node ids must be positive and different, see %" PRIu64,
                     g->members[i].id);
            return -EINVAL;
        }
    }
    return 0;
}

static void write_text(struct groups *g)
{
    char *at = g->members_text;
    char *end = at + sizeof g->members_text;

    for (unsigned i = 0; i < g->n_members && at < end; i++) {
        at += snprintf(at, (size_t)(end - at), "%s%" PRIu64 "%s",
                       i == 0 ? "" : ",", g->members[i].id,
                       g->members[i].replica ? "/replica" : "");
    }
}

int members_init(struct groups *g, char *why, size_t why_size)
{
    bool have_self = false;
    int rv = fill(g, why, why_size);

    if (rv != 0) {
        return rv;
    }
    g->registered = g->options.registered;
    for (unsigned i = 0; i < g->n_members; i++) {
        if (!g->members[i].replica && !g->members[i].leaving) {
            g->voters[g->n_voters++] = g->members[i].id;
        }
        if (g->members[i].self) {
            g->self = i;
            g->members[i].never_leads =
                g->options.never_leads || g->options.witness;
            g->members[i].write_through = g->options.write_through;
            have_self = true;
        }
    }
    if (g->n_voters == 0) {
        snprintf(why, why_size, "a cluster needs at least one voter");
        return -EINVAL;
    }
    if (!have_self) {
        snprintf(why, why_size, "node %" PRIu64 " is not among the members",
                 g->options.node_id);
        return -EINVAL;
    }
    if (!g->registered) {
        write_text(g); /* All nodes must agree on this at their first start. */
    }
    return 0;
}

/* The first entry must be identical on every node, although nodes may know each
 * other by different addresses. The id therefore replaces the address. */
int members_conf(const struct groups *g, struct raft_buffer *conf)
{
    struct groups_member list[NODES_MAX];

    for (unsigned i = 0; i < g->n_members; i++) {
        list[i].id = g->members[i].id;
        list[i].replica = g->members[i].replica;
    }
    return members_conf_of(list, g->n_members, conf);
}

int members_conf_of(const struct groups_member *list, unsigned n,
                    struct raft_buffer *conf)
{
    struct raft_configuration c;
    size_t used = 1 + 8; /* format, count */
    int rv = 0;

    raft_configuration_init(&c);
    for (unsigned i = 0; i < n && rv == 0; i++) {
        char name[24];
        snprintf(name, sizeof name, "%" PRIu64, list[i].id);
        used += 8 + strlen(name) + 1 + 1; /* id, address, role */
        rv = raft_configuration_add(
            &c, list[i].id, name, list[i].replica ? RAFT_STANDBY : RAFT_VOTER);
    }
    if (rv == 0) {
        rv = raft_configuration_encode(&c, conf);
    }
    if (rv == 0) {
        /* The encoder leaves its padding uninitialized. */
        memset((uint8_t *)conf->base + used, 0, conf->len - used);
    }
    raft_configuration_close(&c);
    return rv == 0 ? 0 : -ENOMEM;
}

static void written_cluster(struct store_write *write)
{
    free(write);
}

int groups_set_cluster(struct groups *g, const struct uuid *cluster)
{
    struct store_write *write;

    if (uuid_equal(&g->identity.cluster, cluster)) {
        return 0;
    }
    if (!uuid_is_none(&g->identity.cluster)) {
        return ERR_MISMATCH;
    }
    g->identity.cluster = *cluster;
    write = must_alloc(sizeof *write);
    write->kind = STORE_CLUSTER;
    write->cluster = *cluster;
    write->done = written_cluster;
    store_push(g->store, write);
    return 0;
}
