#include "node/cluster/bootstrap_plan.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void bootstrap_plan_init(struct bootstrap_plan *m, const struct meet *self)
{
    memset(m, 0, sizeof *m);
    m->self = *self;
    m->self.seen.n = 0;
    store_set_add(&m->self.seen, &self->store);
}

static bool is_there(const struct met *o, uint64_t now_us)
{
    return !o->moved && now_us - o->at_us < BOOTSTRAP_PLAN_SEEN_US;
}

/* Returns the index in m->others, or -1 if the node has never been seen. */
static int find(const struct bootstrap_plan *m, const struct uuid *store)
{
    for (unsigned i = 0; i < m->n; i++) {
        if (uuid_equal(&m->others[i].said.store, store)) {
            return (int)i;
        }
    }
    return -1;
}

/* ---- receiving ----------------------------------------------------------- */

/* Returns an entry for a new node, or NULL. The entries of the nodes in this
 * node's promise are never reused, because their promises stay valid. */
static struct met *unused_entry(struct bootstrap_plan *m, uint64_t now_us)
{
    if (m->n < NODES_MAX) {
        return &m->others[m->n++];
    }
    for (unsigned i = 0; i < m->n; i++) {
        struct met *o = &m->others[i];
        if (!is_there(o, now_us) &&
            !store_set_has(&m->self.promised, &o->said.store)) {
            return o;
        }
    }
    return NULL;
}

/* A host that lost its disk answers with a new store id. */
static void note_moved(struct bootstrap_plan *m, const struct meet *said)
{
    for (unsigned i = 0; i < m->n; i++) {
        struct met *o = &m->others[i];
        if (strcmp(o->said.address, said->address) == 0) {
            o->moved = !uuid_equal(&o->said.store, &said->store);
        }
    }
}

bool bootstrap_plan_receive(struct bootstrap_plan *m, uint64_t now_us,
                            const struct meet *said)
{
    int at = find(m, &said->store);
    struct met *o = at < 0 ? NULL : &m->others[at];
    bool news;

    if (uuid_equal(&said->store, &m->self.store)) {
        return false;
    }
    news = o == NULL || !is_there(o, now_us) || o->said.id != said->id ||
           !uuid_equal(&o->said.cluster, &said->cluster) ||
           !store_set_equal(&o->said.seen, &said->seen) ||
           !store_set_equal(&o->said.promised, &said->promised);
    if (o == NULL) {
        o = unused_entry(m, now_us);
    }
    if (o == NULL) {
        return false;
    }
    o->said = *said;
    o->at_us = now_us;
    note_moved(m, said);
    return news;
}

/* ---- deciding ------------------------------------------------------------ */

/* Recomputes self.seen. Replicas take no part in creating the cluster. */
static void update_seen(struct bootstrap_plan *m, uint64_t now_us)
{
    m->self.seen.n = 0;
    store_set_add(&m->self.seen, &m->self.store);
    for (unsigned i = 0; i < m->n; i++) {
        const struct met *o = &m->others[i];
        if (is_there(o, now_us) && o->said.role != MEET_REPLICA) {
            store_set_add(&m->self.seen, &o->said.store);
        }
    }
}

/* Returns how many clusters answer, at most 2, with a member of each in
 * `of`. */
static unsigned clusters(const struct bootstrap_plan *m, uint64_t now_us,
                         const struct met *of[2])
{
    unsigned n = 0;

    for (unsigned i = 0; i < m->n && n < 2; i++) {
        const struct met *o = &m->others[i];
        if (is_there(o, now_us) && !uuid_is_none(&o->said.cluster) &&
            (n == 0 || !uuid_equal(&of[0]->said.cluster, &o->said.cluster))) {
            of[n++] = o;
        }
    }
    return n;
}

static bool same_flags(const struct meet *a, const struct meet *b)
{
    return a->expect == b->expect && a->shards == b->shards;
}

/* Cloned hosts advertise the same address, and could never reach each other. */
static bool same_address(const struct meet *a, const struct meet *b)
{
    return strcmp(a->address, b->address) == 0;
}

static bool all_see_the_same(const struct bootstrap_plan *m)
{
    const struct store_set *seen = &m->self.seen;

    if (!m->asked || m->unclear[0] != '\0' || seen->n != m->self.expect) {
        return false;
    }
    for (unsigned i = 0; i < m->n; i++) {
        const struct meet *o = &m->others[i].said;
        if (store_set_has(seen, &o->store) &&
            (!same_flags(o, &m->self) || same_address(o, &m->self) ||
             !store_set_equal(&o->seen, seen) ||
             (o->promised.n > 0 && !store_set_equal(&o->promised, seen)))) {
            return false;
        }
    }
    return true;
}

/* Returns true if every node of the set has reported the same promise, or if
 * one has started as a member, which proves that it saw all the promises. */
static bool all_have_promised(const struct bootstrap_plan *m)
{
    const struct store_set *set = &m->self.promised;
    unsigned n = 1;

    for (unsigned i = 0; i < m->n; i++) {
        const struct meet *o = &m->others[i].said;
        if (store_set_has(set, &o->store) &&
            store_set_equal(&o->promised, set)) {
            n += o->id != 0 ? set->n : 1;
        }
    }
    return set->n > 0 && n >= set->n;
}

enum bootstrap_plan_next bootstrap_plan_step(struct bootstrap_plan *m,
                                             uint64_t now_us)
{
    const struct met *of[2];
    unsigned n = clusters(m, now_us, of);

    update_seen(m, now_us);
    if (n > 0) {
        /* A lost host may have lost its name too, and counts as silent. */
        return n == 1 && (m->asked || m->searched) ? BOOTSTRAP_PLAN_JOIN
                                                   : BOOTSTRAP_PLAN_LOOK;
    }
    if (m->self.role == MEET_REPLICA) {
        return BOOTSTRAP_PLAN_LOOK;
    }
    if (m->self.promised.n == 0) {
        return all_see_the_same(m) ? BOOTSTRAP_PLAN_PROMISE
                                   : BOOTSTRAP_PLAN_LOOK;
    }
    return all_have_promised(m) ? BOOTSTRAP_PLAN_CREATE : BOOTSTRAP_PLAN_LOOK;
}

void bootstrap_plan_promise(struct bootstrap_plan *m)
{
    m->self.promised = m->self.seen;
}

/* ---- explaining the wait ------------------------------------------------- */

static bool explain_flags(const struct bootstrap_plan *m, uint64_t now_us,
                          char *out, size_t size)
{
    for (unsigned i = 0; i < m->n; i++) {
        const struct meet *o = &m->others[i].said;
        if (!is_there(&m->others[i], now_us) || o->id != 0 ||
            (same_flags(o, &m->self) && !same_address(o, &m->self))) {
            continue;
        }
        if (same_address(o, &m->self)) {
            snprintf(out, size,
                     "another host also advertises %s. Give each host its own "
                     "name, or use -advertise",
                     o->address);
        } else if (o->expect != m->self.expect) {
            snprintf(out, size,
                     "%s has -expect %" PRIu32 ", here it is %" PRIu32
                     ": the cluster is created once they are equal",
                     o->address, o->expect, m->self.expect);
        } else {
            snprintf(out, size,
                     "%s has -shards %" PRIu32 ", here it is %" PRIu32
                     ": the cluster is created once they are equal",
                     o->address, o->shards, m->self.shards);
        }
        return true;
    }
    return false;
}

/* Returns true, with a message in `out`, if a promise cannot be fulfilled. */
static bool explain_promise(const struct bootstrap_plan *m, uint64_t now_us,
                            char *out, size_t size)
{
    const struct store_set *set = &m->self.promised;

    for (unsigned i = 0; i < m->n; i++) {
        const struct met *o = &m->others[i];
        const struct meet *said = &o->said;
        bool ours = store_set_has(set, &said->store);
        if (ours && o->moved && said->promised.n == 0) {
            snprintf(out, size,
                     "the node at %s has lost its Raft directory while the "
                     "cluster was being created. No data was written yet: "
                     "remove -raft-path on all hosts and restart them",
                     said->address);
            return true;
        }
        if (m->self.role != MEET_REPLICA && is_there(o, now_us) &&
            said->id == 0 && said->promised.n > 0 &&
            !store_set_equal(&said->promised, set)) {
            snprintf(
                out, size,
                "the node at %s has begun to create a cluster with other "
                "nodes, or with a Raft directory that is gone. No data was "
                "written yet: remove -raft-path on all hosts and restart them",
                said->address);
            return true;
        }
    }
    return false;
}

static void explain_count(const struct bootstrap_plan *m, uint64_t now_us,
                          const char *where, char *out, size_t size)
{
    const struct store_set *set = &m->self.promised;
    unsigned n = m->self.seen.n, there = 1;

    for (unsigned i = 0; i < set->n; i++) {
        int at = find(m, &set->of[i]);
        there += at >= 0 && is_there(&m->others[at], now_us);
    }
    if (m->self.role == MEET_REPLICA) {
        snprintf(out, size, "no cluster answers at %s yet", where);
    } else if (set->n > 0) {
        snprintf(out, size,
                 "%u of the %u hosts that create the cluster answer at %s",
                 there, set->n, where);
    } else if (n > m->self.expect) {
        snprintf(out, size,
                 "%u hosts at %s, but -expect %" PRIu32
                 ": no cluster is created. Use -expect %u, or -role replica on "
                 "the others",
                 n, where, m->self.expect, n);
    } else if (n < m->self.expect) {
        snprintf(out, size, "%u of %" PRIu32 " hosts answer at %s", n,
                 m->self.expect, where);
    } else {
        snprintf(out, size, "the hosts at %s do not all see each other yet",
                 where);
    }
}

void bootstrap_plan_why(const struct bootstrap_plan *m, uint64_t now_us,
                        const char *where, char *out, size_t size)
{
    const struct met *of[2];

    if (clusters(m, now_us, of) == 2) {
        snprintf(out, size,
                 "two clusters answer at %s, one at %s and one at %s: name the "
                 "nodes of one in -peers",
                 where, of[0]->said.address, of[1]->said.address);
    } else if (m->unclear[0] != '\0') {
        snprintf(out, size, "%s", m->unclear);
    } else if (!explain_flags(m, now_us, out, size) &&
               !explain_promise(m, now_us, out, size)) {
        explain_count(m, now_us, where, out, size);
    }
}
