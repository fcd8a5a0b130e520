#include "node/sessions/singleton.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/members.h"
#include "replication/lease/lease.h"
#include "wire/features.h"

/* A supervisor that has not asked for this long is not shown as a standby. */
#define STANDBY_SILENT_US 2000000u

static int propose(struct database *db, const struct singleton *role)
{
    struct entry_singleton e = {.db = db->m->uuid, .role = *role};
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_singleton(&e, &out);
    return propose_entry(db->env, db->group, &out);
}

/* Returns true, with the reason in `why`, if the role cannot be used now. */
static bool is_unavailable(const struct node *n, const struct database *db,
                           char *why, size_t size)
{
    if (n->groups == NULL || !n->group[db->group].caught_up) {
        snprintf(why, size, "the node has not read the Raft log yet");
    } else if (!db->env->quorum_fresh(db->env->data, db->group)) {
        snprintf(why, size, "the node cannot reach a majority");
    } else if (!features_enabled(n, FEATURE_APPLICATIONS)) {
        snprintf(
            why, size,
            "singletons are enabled only after all nodes have run a "
            "version that supports them. Start or upgrade the other nodes");
    } else {
        return false;
    }
    return true;
}

static void note_supervisor(struct machine_db *m,
                            const struct session_singleton *asked, uint64_t now)
{
    if (asked->generation == 0) {
        m->singleton_seen.standby_until_us = now + STANDBY_SILENT_US;
    } else if (asked->generation == m->singleton.generation) {
        m->singleton_seen.active_generation = asked->generation;
        m->singleton_seen.active_until_us =
            now + (uint64_t)asked->active_ms * 1000;
    }
}

void singleton_request(struct session *s, const struct session_singleton *asked)
{
    struct database *db = s->db;
    struct session_message m = {.kind = SESSION_SINGLETON_STATE};
    char why[256];

    if (!db_env_may_write(db->env)) {
        session_refuse(s, REASON_READONLY,
                       "this node is a read-only replica. Run the program on "
                       "the hosts of voters");
        return;
    }
    if (is_unavailable(db->env->data, db, why, sizeof why)) {
        session_refuse(s, REASON_BUSY, why);
        return;
    }
    m.singleton.node = db->env->node_id;
    if (db->m != NULL) {
        m.singleton.db = db->m->uuid;
        m.singleton.role = db->m->singleton;
        m.singleton.ready =
            db->copy.state == DB_READY && !db->health.writes_refused;
    }
    if (db->m != NULL && uuid_equal(&asked->db, &db->m->uuid)) {
        note_supervisor(db->m, asked, lease_clock_us(db->env));
        if (asked->role.version == db->m->singleton.version + 1) {
            (void)propose(db, &asked->role); /* the supervisor repeats it */
        }
    }
    db->env->session_send(db->env->data, s, &m);
}

void singleton_renewed(void *data, struct machine_db *m)
{
    const struct group_state *g = data;

    m->singleton_seen.renewed_us = lease_clock_us(&g->node->env);
    if (m->singleton_seen.logged_generation == m->singleton.generation) {
        return;
    }
    m->singleton_seen.logged_generation = m->singleton.generation;
    if (g->caught_up) {
        log_info("singleton", "db=%s node=%" PRIu64 " generation=%" PRIu64,
                 m->name, m->singleton.node, m->singleton.generation);
    }
}

static const char *state_of(const struct machine_db *m, uint64_t now)
{
    static const char *const names[] = {[SINGLETON_HELD] = "active",
                                        [SINGLETON_REQUESTED] = "requested",
                                        [SINGLETON_LEAVING] = "leaving"};

    if (m->singleton.phase == SINGLETON_VACANT) {
        return "vacant";
    }
    return now - m->singleton_seen.renewed_us >= SINGLETON_LEASE_US
               ? "expired"
               : names[m->singleton.phase];
}

void singleton_describe(const struct database *db, struct pane_singleton *out)
{
    const struct machine_db *m = db->m;
    uint64_t now = lease_clock_us(db->env);

    *out = (struct pane_singleton){.path = db->path, .state = "vacant"};
    if (m == NULL) {
        return;
    }
    out->state = state_of(m, now);
    out->generation = m->singleton.generation;
    out->node = m->singleton.phase == SINGLETON_VACANT ? 0 : m->singleton.node;
    out->standby_here = now < m->singleton_seen.standby_until_us;
    out->active_here =
        out->node == db->env->node_id &&
        m->singleton_seen.active_generation == m->singleton.generation &&
        now < m->singleton_seen.active_until_us;
}

int singleton_find(struct node *n, const char *name, struct pane_singleton *out)
{
    const struct database *db = catalog_find(n, name);

    if (db == NULL) {
        return ERR_NOT_FOUND;
    }
    singleton_describe(db, out);
    return 0;
}

static int check_switchover(const struct node *n, const struct singleton *role,
                            const struct pane_switchover *s, char *why,
                            size_t size)
{
    if (s->to != 0 && member_find(n, s->to) == NULL) {
        snprintf(why, size, "there is no node %" PRIu64 ". See marmot status",
                 s->to);
        return ERR_NOT_FOUND;
    }
    if (role->phase == SINGLETON_VACANT) {
        snprintf(why, size,
                 "%s has no active instance. Start one with marmot run "
                 "-singleton %s -- PROGRAM",
                 s->db, s->db);
        return ERR_MISMATCH;
    }
    return 0;
}

int singleton_switchover(struct node *n, const struct pane_switchover *s,
                         char *why, size_t size)
{
    struct database *db = catalog_find(n, s->db);
    struct singleton role;
    int rv;

    if (db == NULL || db->m == NULL) {
        snprintf(why, size, "this node has no database %s. See marmot list",
                 s->db);
        return ERR_NOT_FOUND;
    }
    if (is_unavailable(n, db, why, size)) {
        return ERR_NO_LEADER;
    }
    role = db->m->singleton;
    if (s->generation != 0 &&
        (s->generation != role.generation || role.phase == SINGLETON_VACANT)) {
        return 0; /* that instance has already given up the role */
    }
    rv = check_switchover(n, &role, s, why, size);
    if (rv == 0 && role.phase == SINGLETON_HELD && role.node != s->to) {
        role.version++;
        role.phase = SINGLETON_REQUESTED;
        role.successor = s->to;
        (void)propose(db, &role); /* the client repeats its request */
    }
    return rv;
}
