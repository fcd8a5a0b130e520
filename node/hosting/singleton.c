/* A *supervisor* is the process that runs a singleton's program on this host:
 * `marmot run -singleton`, or a companion. It sends a request a few times a
 * second, and the node answers each one in these steps:
 *
 * 1. It refuses the request if the role's shard cannot commit.
 * 2. It notes which generation runs, and judges whether the host is fit
 *    (singleton_fitness.h). After 2 s of unfitness, the answer tells the
 *    supervisor to give up the role.
 * 3. Before a start or a switchover, it proves that the host is *current*: the
 *    local files have all acknowledged commits. A new holder first shuts out
 *    the earlier instances (singleton_fence.h).
 * 4. It reports the host's state to the other members (roles.h).
 * 5. It proposes the supervisor's change of the role, if that is based on the
 *    present version. The supervisor repeats it until it sees the result.
 * 6. It answers with the role, and with advice on leases and forwarding. */
#include "node/hosting/singleton.h"
#include "base/version.h"

#include <stdio.h>
#include <string.h>

#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/hosting/applications.h"
#include "node/hosting/files_barrier.h"
#include "node/hosting/roles.h"
#include "node/hosting/singleton_fence.h"
#include "node/hosting/singleton_fitness.h"
#include "node/sessions/freshness.h"
#include "replication/commit/idle_writer.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

/* A host gives up the role after it has been unfit for this long. */
#define UNFIT_US 2000000u
/* A supervisor repeats its request well within this time. */
#define REQUEST_VALID_US 1000000u
/* A program pauses at most this long within a series of renames. */
#define RENAMING_US 3000000u
/* A stopping node waits at most this long for long leases. */
#define LENGTHEN_US 1000000u

/* A write transaction may be a migration if it is this old, and its program
 * has used the processor within that time. */
#define MIGRATION_US 2000000u

/* A full Raft log frees its reserve, and then works again for moments. */
#define LOG_FULL_US 5000000u

/* ---- supervisors --------------------------------------------------------- */

/* Returns false for a standby on the host of the active instance. */
static bool note_supervisor(const struct node *n, struct role *r,
                            const struct session_singleton *asked,
                            const struct singleton_details *details)
{
    struct role_supervisor *l = &r->supervisor;
    uint64_t now = lease_clock_us(&n->env);

    if (role_report_of(n, r, n->env.node_id) == NULL) {
        l->unfit_since_us = 0;
        l->denied.st_mode = 0;
    }
    if (details->failed != 0 && details->failed >= l->generation) {
        l->running_until_us = l->active_until_us = 0;
    }
    if (asked->generation == 0 || asked->generation != r->state.generation) {
        return now >= l->running_until_us ||
               l->generation != r->state.generation;
    }
    l->read_only = l->read_only && l->generation == asked->generation;
    l->generation = asked->generation;
    l->origin = uuid_is_none(&asked->origin) ? asked->db : asked->origin;
    l->db = r->db;
    l->reported_us = now;
    l->running_until_us = now + REQUEST_VALID_US;
    l->active_until_us = now + (uint64_t)asked->active_ms * 1000;
    files_barrier_note_supervisor(r, details);
    return true;
}

/* Returns true if the host has been unfit for too long to keep the role. */
static bool note_fitness(const struct database *db, struct role_supervisor *l,
                         enum fitness fitness)
{
    uint64_t now = lease_clock_us(db->env);
    /* The program may have deleted the file in order to recreate it. */
    uint64_t patience_us =
        UNFIT_US + (db->copy.state == DB_RESTORING ? HEALTH_PATIENCE_US : 0);

    if (fitness == FITNESS_FIT) {
        l->unfit_since_us = 0;
        return false;
    }
    if (l->unfit_since_us == 0) {
        l->unfit_since_us = now;
    }
    if (now - l->unfit_since_us < patience_us) {
        return false;
    }
    l->active_until_us = 0;
    l->read_only = l->read_only || fitness == FITNESS_NO_ACCESS;
    return true;
}

/* Returns true while the program may be replacing its databases one by one. A
 * restart would leave it with only some of them. */
static bool note_renaming(const struct node *n, struct role_supervisor *l)
{
    uint64_t now = lease_clock_us(&n->env);

    if (now < l->renaming_until_us && !list_empty(&n->file_requests)) {
        l->renaming_until_us = now + RENAMING_US;
    }
    return now < l->renaming_until_us;
}

static void report_host(struct node *n, struct role *r,
                        const struct session_singleton *asked,
                        const struct singleton_details *details,
                        const struct session_singleton *answer)
{
    struct singleton_report report = {
        .serving = asked->active_ms != 0 ? asked->generation : 0,
        .details = *details};
    bool unfit = report.serving != 0 ? answer->unfit : !answer->ready;
    const struct session_singleton *reason = unfit ? answer : asked;

    memcpy(report.name, r->name, sizeof report.name);
    report.details.observed.drill_token = application_own_drill(n, r);
    if (reason->why_len > 0) {
        snprintf(report.unfit, sizeof report.unfit, "%.*s",
                 (int)reason->why_len, reason->why);
    }
    files_barrier_explain(n, r, &report.details);
    role_report(n, r, &report);
}

/* A proof takes a round trip in every shard, so it is made only for a start or
 * a switchover. */
static bool needs_proof(const struct node *n, const struct role *r)
{
    return r->state.phase == SINGLETON_REQUESTED ||
           (r->state.phase == SINGLETON_HELD &&
            r->state.node == n->env.node_id);
}

static bool is_current(struct node *n, struct role *r,
                       char why[SINGLETON_WHY_BYTES])
{
    bool holds = r->state.node == n->env.node_id;
    uint64_t since_us = r->changed_us;

    if (holds && !singleton_fence_raise(n, r, why, SINGLETON_WHY_BYTES)) {
        return false;
    }
    if (holds && r->fence.done_us > since_us) {
        since_us = r->fence.done_us;
    }
    return freshness_of_replicated(n, since_us, why, SINGLETON_WHY_BYTES);
}

static void assess_host(struct database *db, struct role *r,
                        const struct session_singleton *asked,
                        const struct singleton_details *details,
                        struct session_singleton *answer,
                        char why[SINGLETON_WHY_BYTES])
{
    struct node *n = db->env->data;
    bool speaks_for_host = note_supervisor(n, r, asked, details);
    enum fitness fitness = singleton_fitness(db, r, asked, why);
    bool renaming = note_renaming(n, &r->supervisor);

    answer->ready = fitness == FITNESS_FIT;
    if (answer->ready && speaks_for_host && asked->generation == 0 &&
        needs_proof(n, r)) {
        answer->current = is_current(n, r, why);
        r->supervisor.proof_until_us =
            answer->current ? 0 : lease_clock_us(&n->env) + REQUEST_VALID_US;
    }
    answer->why = why;
    answer->why_len = strlen(why);
    if (speaks_for_host) {
        answer->unfit = note_fitness(db, &r->supervisor, fitness);
        answer->restart = answer->ready && asked->active_ms != 0 &&
                          r->supervisor.read_only && !renaming;
        role_note_application(n, r, &details->application);
        report_host(n, r, asked, details, answer);
    }
    answer->has_standby = role_standbys(n, r) > 0;
    answer->served = role_is_served(n, r);
}

/* The supervisor repeats a proposal until it sees the result. */
static void propose(struct database *db, struct role *r,
                    const struct session_singleton *asked)
{
    if (maintenance_is_on(&r->state)) {
        /* This carries the state over to a database that has been recreated. */
        (void)role_set_maintenance(db->env->data, r, true);
    }
    if (!uuid_equal(&asked->db, &r->db) ||
        asked->role.version != r->state.version + 1 ||
        maintenance_is_on(&asked->role) != maintenance_is_on(&r->state)) {
        return;
    }
    if (uuid_is_none(&r->db)) {
        role_request_database(db->env->data, r);
    } else {
        role_propose(db->env->data, r, &asked->role);
    }
}

/* A short lease helps only if another host could take over. A stopping node
 * asks for a long one, which lasts through its restart. */
static bool advises_short_lease(const struct node *n, const struct role *r)
{
    uint64_t voters[NODES_MAX];
    unsigned count = groups_voters(n->groups, r->shard, voters), others = 0;

    for (unsigned i = 0; i < count; i++) {
        others += voters[i] != n->env.node_id &&
                  groups_is_connected(n->groups, voters[i]);
    }
    return !n->stopping && others > count / 2 && role_standbys(n, r) > 0;
}

/* The expired report of the last holder counts, because its successor needs the
 * same files. An unfit host may have a directory that was never mirrored.
 * marmot connect on the last active host may remove a directory. */
static uint8_t required_directories(const struct node *n, const struct role *r)
{
    const struct application_report *here = role_application(n, r);
    uint8_t most = 0;

    if (here != NULL && here->name[0] != '\0' &&
        r->state.node == n->env.node_id) {
        return 0;
    }
    for (const struct role_host *h = r->hosts; h < r->hosts + NODES_MAX; h++) {
        bool is_fit =
            role_report_of(n, r, h->node) != NULL && h->report.unfit[0] == '\0';

        if ((is_fit || h->node == r->state.node) &&
            h->report.details.directories > most) {
            most = h->report.details.directories;
        }
    }
    return most;
}

static bool is_migrating(struct node *n)
{
    for_each_active (db, n) {
        const struct session *writer = session_writing(db);

        if (writer != NULL && !writer->is_helper &&
            writer->turn == TURN_OWNED &&
            db_now(db) - writer->since_us >= MIGRATION_US &&
            writer_idle_us(db) < MIGRATION_US) {
            return true;
        }
    }
    return false;
}

/* The databases are searched only while the application does not work. */
static struct application_report advise_recovery(struct node *n,
                                                 const struct role *r)
{
    const struct singleton_report *holder = role_report_of(n, r, r->state.node);
    bool works = role_is_served(n, r) &&
                 (holder->details.application.works ||
                  holder->details.application.state == APPLICATION_UNKNOWN);

    return (struct application_report){
        .works = works,
        .migrating = !works && r->state.node == n->env.node_id &&
                     role_is_served(n, r) && is_migrating(n)};
}

static void append_details(struct node *n, struct role *r,
                           struct session_singleton *answer, struct buf *text)
{
    struct singleton_details details = {
        .forward = role_forward_target(n, r),
        .directories = required_directories(n, r),
        .short_lease = advises_short_lease(n, r),
        .application = advise_recovery(n, r),
        .observed.drill_token = application_any_drill(n, r)};
    char label[NODE_LABEL_BYTES];

    if (r->state.node != 0) {
        snprintf(details.holder, sizeof details.holder, "%.*s",
                 (int)sizeof details.holder - 1,
                 member_label(n, r->state.node, label));
    }
    details.observed.present = details.observed.drill_token != 0;
    r->supervisor.short_lease =
        details.short_lease || singleton_is_short(&r->state);
    (void)buf_append(text, answer->why, answer->why_len);
    if (singleton_details_encode(&details, text) == 0) {
        answer->why = (const char *)text->data;
        answer->why_len = text->len;
    }
}

void singleton_request(struct session *s, const struct session_message *m)
{
    struct database *db = s->db;
    struct node *n = db->env->data;
    struct session_message answer = {.kind = SESSION_SUPERVISOR_STATE};
    char why[SINGLETON_WHY_BYTES] = "";
    struct role *r = role_find(n, db->name);
    struct singleton_details details;
    struct buf text;

    (void)singleton_details_decode(m->singleton.why, m->singleton.why_len,
                                   &details);
    /* Every supported supervisor sends details, which begin with a zero. */
    if (memchr(m->singleton.why, 0, m->singleton.why_len) == NULL ||
        release_is_too_old(details.release)) {
        session_refuse(s, REASON_VERSION,
                       "the node needs version " VERSION_OLDEST_PEER
                       " or later of marmot run and of the companion. Restart "
                       "this process with the node's version");
        return;
    }
    s->watches_role = true;
    if (r != NULL && n->groups != NULL &&
        groups_disk_full(n->groups, NULL, 0)) {
        r->supervisor.log_full_until_us = lease_clock_us(db->env) + LOG_FULL_US;
    }
    if (roles_unavailable(n, db->group, why, sizeof why)) {
        if (r != NULL) {
            role_note_application(n, r, &details.application);
        }
        session_refuse(s, REASON_BUSY, why);
        return;
    }
    r = role_get(n, db->m != NULL ? db->m->name : db->name);
    answer.singleton = (struct session_singleton){
        .db = r->db, .role = r->state, .node = n->env.node_id};
    if (details.application.needs_no_role) {
        role_note_application(n, r, &details.application);
        report_host(n, r, &m->singleton, &details, &answer.singleton);
    } else {
        assess_host(db, r, &m->singleton, &details, &answer.singleton, why);
    }
    propose(db, r, &m->singleton);
    buf_init(&text, TEXT_MAX);
    append_details(n, r, &answer.singleton, &text);
    db->env->session_send(n, s, &answer);
    buf_close(&text);
}

static void wake_supervisors(struct node *n, const struct role *r)
{
    const struct session_message m = {.kind = SESSION_ROLE_CHANGED};
    const struct database *db = catalog_find(n, r->name);

    if (db == NULL) {
        return;
    }
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        struct session *s = LIST_ENTRY(l, struct session, link);

        if (s->watches_role) {
            s->watches_role = false; /* until its next request */
            n->env.session_send(n, s, &m);
        }
    }
}

void singleton_step(struct node *n)
{
    char why[SINGLETON_WHY_BYTES];

    for_each_role (r, n) {
        if (r->supervisor.proof_until_us != 0 &&
            (lease_clock_us(&n->env) >= r->supervisor.proof_until_us ||
             !needs_proof(n, r) ||
             roles_unavailable(n, r->shard, why, sizeof why) ||
             is_current(n, r, why))) {
            r->supervisor.proof_until_us = 0;
            r->has_news = true;
        }
        if (n->stopping && !r->supervisor.knows_of_stop) {
            r->supervisor.knows_of_stop = true;
            r->has_news = true; /* Its holder must lengthen the lease. */
        }
        if (r->has_news) {
            r->has_news = false;
            wake_supervisors(n, r);
        }
    }
}

bool singleton_is_companion(const struct session_message *m)
{
    struct singleton_details details;

    return singleton_details_decode(m->singleton.why, m->singleton.why_len,
                                    &details) &&
           details.application.name[0] != '\0';
}

bool singleton_delays_stop(struct node *n)
{
    if (n->env.now_us(n) + DRAIN_TRANSACTIONS_US >=
        n->stop_at_us + LENGTHEN_US) {
        return false;
    }
    for_each_role (r, n) {
        if (r->supervisor.short_lease && r->state.node == n->env.node_id &&
            role_is_served(n, r)) {
            return true;
        }
    }
    return false;
}

bool singleton_awaits_database(const struct database *db)
{
    const struct role *r = role_find(db->env->data, db->name);

    return r != NULL && lease_clock_us(db->env) < r->enroll_until_us;
}

/* ---- the sessions of an instance ----------------------------------------- */

/* Returns the role under which the session's program was started, or NULL. */
static struct role *role_of(const struct session *s)
{
    const struct node *n = s->db->env->data;
    struct role *recreated = NULL;

    if (s->singleton.generation == 0 || s->is_helper) {
        return NULL;
    }
    for_each_role (r, n) {
        if (uuid_equal(&s->singleton.db, &r->db) &&
            singleton_is_used(&r->state)) {
            return r;
        }
        if (uuid_equal(&s->singleton.db, &r->supervisor.origin)) {
            recreated = r;
        }
    }
    /* If the role's database was dropped and no supervisor vouches for the
     * program, the safe assumption is that this database has replaced it. */
    return recreated != NULL ? recreated : role_find(n, s->db->name);
}

void singleton_file_moved(const struct session *s)
{
    struct role *r = role_of(s);

    if (r != NULL && r->supervisor.generation == s->singleton.generation) {
        r->supervisor.read_only = true;
    }
}

void singleton_renames(const struct session *s)
{
    struct role *r = role_of(s);

    if (r != NULL) {
        r->supervisor.renaming_until_us =
            lease_clock_us(s->db->env) + RENAMING_US;
    }
}

/* The supervisor does not know the user of every process of the program. */
void singleton_write_denied(const struct session *s)
{
    struct role *r = role_of(s);

    if (r != NULL && r->supervisor.generation == s->singleton.generation &&
        strcmp(r->name, s->db->name) == 0) {
        (void)stat(s->db->path, &r->supervisor.denied);
    }
}
