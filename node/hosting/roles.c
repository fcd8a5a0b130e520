/* A *role* is the right to run a singleton's program. The shard of the role's
 * database stores it, with a version that each change raises by one. A change
 * is proposed with the next version, so of two competing changes only the first
 * takes effect. The *holder* keeps the role by renewing it, and each new holder
 * gets a higher *generation*.
 *
 * This file copies each change from the shard into a record, and notes when it
 * arrived here. A lease is measured from that local time, so the hosts' clocks
 * need not agree.
 *
 * The hosts also send each other *reports* about their supervisors, outside the
 * log. A report is repeated every 0.5 s and is valid for 2 s, so a silent host
 * soon stops counting as a standby. A record is freed when the shard has no
 * role for it, no lease can be valid, and no report needs it. */
#include "node/hosting/roles.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

#define REPORT_AGAIN_US 500000u
#define REPORT_VALID_US 2000000u
#define APPLICATION_VALID_US 3000000u
#define ENROLL_US 1000000u

struct role *role_find(const struct node *n, const char *name)
{
    for_each_role (r, n) {
        if (strcmp(r->name, name) == 0) {
            return r;
        }
    }
    return NULL;
}

static struct role *find_or_add(struct node *n, const char *name)
{
    struct role *next = role_after(n, &n->roles), *r;

    while (next != NULL && strcmp(next->name, name) < 0) {
        next = role_after(n, &next->link);
    }
    if (next != NULL && strcmp(next->name, name) == 0) {
        return next;
    }
    r = memset(must_alloc(sizeof *r), 0, sizeof *r);
    snprintf(r->name, sizeof r->name, "%s", name);
    r->changed_us = lease_clock_us(&n->env);
    list_push(next != NULL ? &next->link : &n->roles, &r->link);
    return r;
}

static void observe(struct role *r, const struct group_state *g,
                    const struct machine_db *m)
{
    const struct singleton *is = &m->singleton;
    bool taken = is->generation != r->state.generation;
    uint64_t now = lease_clock_us(&g->node->env);

    /* The shard that a database has left can be read after its new one. */
    if (uuid_equal(&r->db, &m->uuid) && is->version < r->state.version) {
        return;
    }
    r->db = m->uuid;
    r->shard = g->group;
    if (is->version == 0) {
        r->state.version = 0;
        return;
    }
    if (taken || is->renewal != r->state.renewal) {
        r->renewed_us = now;
    }
    if (taken || is->phase != r->state.phase) {
        r->changed_us = now;
    }
    if (taken && g->caught_up && is->phase != SINGLETON_VACANT) {
        log_info(singleton_is_paused(is) ? "singleton_paused" : "singleton",
                 "db=%s node=%" PRIu64 " generation=%" PRIu64, r->name,
                 is->node, is->generation);
    }
    if (!singleton_is_used(is) || is->generation < r->state.generation) {
        r->crashes = (struct crash_loop){.failures = 0};
    }
    role_history_note_state(g->node, r, is);
    r->has_news |= is->version != r->state.version;
    r->state = *is;
}

static void forget_database(struct role *r)
{
    r->db = (struct uuid){{0}};
    r->state.version = 0;
}

static void refresh(const struct node *n, struct role *r)
{
    struct group_state *g = catalog_group(n, r->name);

    if (g == NULL) {
        forget_database(r);
    } else {
        observe(r, g, machine_find(&g->machine, r->name));
    }
}

struct role *role_get(struct node *n, const char *name)
{
    struct role *r = find_or_add(n, name);

    refresh(n, r);
    return r;
}

void roles_changed(void *data, struct machine_db *m)
{
    struct group_state *g = data;
    struct role *r = m->singleton.version != 0 ? find_or_add(g->node, m->name)
                                               : role_find(g->node, m->name);

    if (r != NULL) {
        observe(r, g, m);
    }
}

void roles_dropped(const struct group_state *g, const struct machine_db *m)
{
    struct role *r = role_find(g->node, m->name);

    if (r != NULL && r->shard == g->group && uuid_equal(&r->db, &m->uuid)) {
        forget_database(r);
    }
}

void roles_scan(struct group_state *g)
{
    const struct list *all = &g->machine.dbs;

    for (struct list *l = all->next; l != all; l = l->next) {
        roles_changed(g, LIST_ENTRY(l, struct machine_db, link));
    }
}

/* If a program renames its file, the role is carried along, but the supervisor
 * stays at its path and renews the role there. */
static bool is_left_behind(const struct node *n, const struct role *r)
{
    if (r->state.node != n->env.node_id || r->state.version == 0 ||
        r->state.phase == SINGLETON_VACANT || singleton_is_paused(&r->state)) {
        return false;
    }
    for_each_role (other, n) {
        if (other->state.instance == r->state.instance &&
            other->state.version != 0 &&
            singleton_renewed_us(&other->state) >
                singleton_renewed_us(&r->state)) {
            return true;
        }
    }
    return false;
}

void role_retire(struct node *n, const struct role *r)
{
    role_propose(n, r,
                 &(struct singleton){.generation = r->state.generation + 1});
}

static void role_free(struct role *r)
{
    role_moves_close(&r->history.unstored);
    free(r);
}

void roles_tick(struct node *n)
{
    struct role *next;

    for (struct role *r = role_after(n, &n->roles); r != NULL; r = next) {
        next = role_after(n, &r->link);
        refresh(n, r);
        role_history_tick(n, r);
        if (r->state.version == 0 && !role_is_held(n, r) &&
            role_report_of(n, r, n->env.node_id) == NULL &&
            role_application(n, r) == NULL &&
            role_any_companion(n, r) == NULL) {
            list_remove(&r->link);
            role_free(r);
        } else if (n->groups != NULL && is_left_behind(n, r)) {
            role_retire(n, r);
        }
    }
}

void roles_close(struct node *n)
{
    struct list *l;

    while ((l = list_pop(&n->roles)) != NULL) {
        role_free(LIST_ENTRY(l, struct role, link));
    }
}

void role_propose(struct node *n, const struct role *r,
                  const struct singleton *next)
{
    struct entry_singleton e = {.db = r->db, .role = *next};
    struct buf out;

    if (uuid_is_none(&r->db)) {
        return;
    }
    e.role.version = r->state.version + 1;
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_singleton(&e, &out);
    (void)propose_entry(&n->env, r->shard, &out);
}

void role_request_database(struct node *n, struct role *r)
{
    struct database *db = catalog_find(n, r->name);

    r->enroll_until_us = lease_clock_us(&n->env) + ENROLL_US;
    if (db != NULL) {
        db_wake(db);
    }
}

bool roles_unavailable(const struct node *n, unsigned shard, char *why,
                       size_t size)
{
    if (n->groups == NULL || !n->group[shard].caught_up) {
        snprintf(why, size, "the node has not read the Raft log yet");
    } else if (!n->env.quorum_fresh(n->env.data, shard)) {
        if (!groups_disk_full(n->groups, why, size)) {
            snprintf(why, size, "the node %s",
                     n->removed ? "was removed from the cluster"
                                : "cannot reach a majority");
        }
    } else if (!features_have_base(n)) {
        snprintf(why, size, "the cluster is still starting");
    } else {
        return false;
    }
    return true;
}

bool role_is_held(const struct node *n, const struct role *r)
{
    return r->state.phase != SINGLETON_VACANT &&
           lease_clock_us(&n->env) - r->renewed_us <
               singleton_lease_us(&r->state) + SINGLETON_DRIFT_US;
}

void role_propose_phase(struct node *n, const struct role *r,
                        enum singleton_phase phase, uint64_t successor)
{
    struct singleton next = r->state;

    next.phase = phase;
    next.successor = successor;
    role_propose(n, r, &next);
}

/* ---- pause --------------------------------------------------------------- */

/* A pause holds the role as a supervisor does, so its lease ends if the client
 * dies. Its successor is the former holder. */
bool role_pause(struct node *n, const struct role *r, uint64_t instance)
{
    struct singleton next = r->state;
    bool held = role_is_held(n, r);

    if (held && next.instance != instance) {
        if (!singleton_is_paused(&next) && !maintenance_is_on(&next) &&
            next.successor != SINGLETON_FOR_PAUSE) {
            role_propose_phase(n, r, SINGLETON_LEAVING, SINGLETON_FOR_PAUSE);
        }
        return false;
    }
    if (!held) {
        next = (struct singleton){
            .generation = next.generation + 1,
            .node = n->env.node_id,
            .instance = instance,
            .successor = maintenance_is_on(&next) ? next.successor : next.node};
    }
    next.phase = SINGLETON_HELD;
    next.renewal = lease_clock_us(&n->env);
    role_propose(n, r, &next);
    return held;
}

bool role_resume(struct node *n, const struct role *r, uint64_t instance)
{
    if (r->state.phase == SINGLETON_VACANT || r->state.instance != instance) {
        return true;
    }
    role_propose_phase(n, r, SINGLETON_VACANT, r->state.successor);
    return false;
}

/* ---- maintenance --------------------------------------------------------- */

/* A holder is asked to leave, and a pause goes on. Otherwise a new generation
 * records the change, which also deposes a holder whose lease has expired. */
bool role_set_maintenance(struct node *n, struct role *r, bool on)
{
    struct singleton next = r->state;

    if (maintenance_is_on(&next) == on && (!on || next.version != 0)) {
        return true;
    }
    if (!role_is_held(n, r)) {
        next = (struct singleton){.generation = next.generation + 1,
                                  .node = next.node};
    } else if (!singleton_is_paused(&next)) {
        next.phase = SINGLETON_LEAVING;
    }
    next.successor = on ? SINGLETON_FOR_MAINTENANCE : next.node;
    role_request_database(n, r);
    role_propose(n, r, &next);
    return false;
}

/* ---- the hosts ----------------------------------------------------------- */

/* Returns the entry of node `id`, or else the oldest entry. */
static struct role_host *entry_for(struct role *r, uint64_t id)
{
    struct role_host *oldest = r->hosts;

    for (struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        if (h->node == id) {
            return h;
        }
        oldest = h->until_us < oldest->until_us ? h : oldest;
    }
    return oldest;
}

static void store_report(struct node *n, struct role *r,
                         const struct role_host *h)
{
    char label[NODE_LABEL_BYTES];

    crash_loop_note(&r->crashes, member_label(n, h->node, label), &h->report,
                    lease_clock_us(&n->env));
    role_history_note_report(n, r, h->node, &h->report);
    *entry_for(r, h->node) = *h;
}

void roles_greet(struct node *n)
{
    for_each_role (r, n) {
        r->has_news = r->has_new_peer = true;
    }
}

static bool has_changed(const struct singleton_report *a,
                        const struct singleton_report *b)
{
    return a->serving != b->serving ||
           a->details.application.state != b->details.application.state ||
           a->details.starting != b->details.starting ||
           a->details.failed != b->details.failed ||
           (a->unfit[0] == '\0') != (b->unfit[0] == '\0');
}

/* The reports of a role's holder, and those of a drill, are never stretched. */
static bool is_urgent(const struct singleton_report *report)
{
    return report->serving != 0 || report->details.observed.drill_token != 0;
}

void role_report(struct node *n, struct role *r,
                 const struct singleton_report *report)
{
    struct role_host *own = entry_for(r, n->env.node_id);
    uint64_t until_us = lease_clock_us(&n->env) + REPORT_VALID_US;
    bool is_news = r->has_new_peer || has_changed(&own->report, report);
    struct buf out;

    if (until_us - own->until_us < REPORT_AGAIN_US && !is_news) {
        return;
    }
    is_news = is_news || is_urgent(report) || is_urgent(&own->report);
    r->reports++;
    r->has_new_peer = false;
    store_report(n, r, &(struct role_host){n->env.node_id, until_us, *report});
    buf_init(&out, PACKET_BYTES_MAX);
    (void)singleton_report_encode(report, &out);
    for (unsigned i = 0; out.err == 0 && i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        if (id != n->env.node_id &&
            (is_news || member_is_due(n, id, r->reports, REPORT_AGAIN_US))) {
            send_to_node(n, id, MESSAGE_EXTENSION, 0, &out);
        }
    }
    buf_close(&out);
}

static void complete_endpoint(const struct node *n, uint64_t peer,
                              struct endpoint *e)
{
    char ip[ADDRESS_MAX];

    if (e->port != 0 && endpoint_ip_is_any(e->ip)) {
        groups_peer_ip(n->groups, peer, ip);
        snprintf(e->ip, sizeof e->ip, "%.45s", ip);
        e->port = ip[0] != '\0' ? e->port : 0;
    }
}

void roles_heard(struct node *n, uint64_t peer, const void *body, size_t len)
{
    struct role_host h = {
        .node = peer, .until_us = lease_clock_us(&n->env) + REPORT_VALID_US};
    struct role *r;

    if (singleton_report_decode(body, len, &h.report) != 0) {
        return;
    }
    /* An application on all hosts may never have used its role. */
    r = h.report.details.application.name[0] != '\0'
            ? find_or_add(n, h.report.name)
            : role_find(n, h.report.name);
    if (r != NULL) {
        complete_endpoint(n, peer, &h.report.details.forward);
        store_report(n, r, &h);
    }
}

static bool is_valid(const struct node *n, const struct role_host *h)
{
    uint64_t now = lease_clock_us(&n->env);

    return now < h->until_us ||
           (n->groups != NULL && !is_urgent(&h->report) &&
            now - h->until_us < (uint64_t)REPORT_VALID_US *
                                    (groups_stretch(n->groups, h->node) - 1));
}

const struct singleton_report *role_report_of(const struct node *n,
                                              const struct role *r, uint64_t id)
{
    for (const struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        if (h->node == id && is_valid(n, h)) {
            return &h->report;
        }
    }
    return NULL;
}

void role_note_application(const struct node *n, struct role *r,
                           const struct application_report *report)
{
    if (report->state != APPLICATION_UNKNOWN) {
        r->application = *report;
        r->application_until_us =
            lease_clock_us(&n->env) + APPLICATION_VALID_US;
    }
}

const struct application_report *role_application(const struct node *n,
                                                  const struct role *r)
{
    return lease_clock_us(&n->env) < r->application_until_us ? &r->application
                                                             : NULL;
}

const struct application_report *role_any_companion(const struct node *n,
                                                    const struct role *r)
{
    for (const struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        if (lease_clock_us(&n->env) < h->until_us &&
            h->report.details.application.name[0] != '\0') {
            return &h->report.details.application;
        }
    }
    return NULL;
}

bool role_is_served(const struct node *n, const struct role *r)
{
    const struct singleton_report *holder = role_report_of(n, r, r->state.node);

    return role_is_held(n, r) && holder != NULL &&
           holder->serving == r->state.generation;
}

/* An expired report counts, because the program outlasts its node's restart. */
struct endpoint role_forward_target(const struct node *n, const struct role *r)
{
    for (const struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        if (h->node == r->state.node && h->node != n->env.node_id &&
            h->report.serving == r->state.generation && role_is_held(n, r)) {
            return h->report.details.forward;
        }
    }
    return (struct endpoint){.port = 0};
}

unsigned role_standbys(const struct node *n, const struct role *r)
{
    bool has_holder = role_is_held(n, r) && !singleton_is_paused(&r->state);
    unsigned count = 0;

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        const struct singleton_report *host = role_report_of(n, r, id);

        count += host != NULL && host->unfit[0] == '\0' &&
                 !host->details.application.needs_no_role &&
                 !(has_holder && id == r->state.node);
    }
    return count;
}
