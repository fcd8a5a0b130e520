/* Carries out the decisions of bootstrap_plan.h for a node that is searching
 * for its cluster, and reports what the node is waiting for.
 *
 * The node first loads or creates its store id, the id of its Raft directory.
 * It then listens at -bind, and queries the hosts of -peers in rounds
 * (survey.h), until it can do one of two things:
 *
 * - Create a cluster. The node stores its promise, the set of initial members,
 *   before it announces it. When all of them have promised the same set, that
 *   set becomes the member list.
 * - Join a cluster that answers. Unless the node has made a promise, it first
 *   records that it has asked to join, so that it never helps to create another
 *   cluster, even after a restart. The cluster's answer has the member list.
 *
 * A failure to write either record ends the search with an error. */
#include "node/cluster/discovery_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "node/cluster/waiting.h"

#define PATIENCE_MS 2000u
#define SAY_NEWS_US 2000000u
#define SAY_AGAIN_US 20000000u

static void end(struct asker *a, int status, const char *why)
{
    a->status = status;
    if (status != 0) {
        snprintf(a->why, a->why_size, "cannot write into %s: %s",
                 a->options->raft_path, why);
    }
    survey_stop(&a->survey);
}

/* ---- carrying out decisions ---------------------------------------------- */

static const char *address_of(const struct asker *a, const struct uuid *store)
{
    const struct bootstrap_plan *m = &a->meeting;

    for (unsigned i = 0; i < m->n; i++) {
        if (uuid_equal(&m->others[i].said.store, store)) {
            return m->others[i].said.address;
        }
    }
    return m->self.address;
}

/* The node ids follow the order of the store ids, so all nodes compute the same
 * ones, whatever their versions and their -peers are. */
static void promise(struct asker *a)
{
    const struct store_set *set = &a->meeting.self.seen;
    struct roster *r = &a->promise;
    int rv;

    r->shards = a->options->shards;
    r->n = set->n;
    memset(r->members, 0, sizeof r->members);
    for (unsigned i = 0; i < set->n; i++) {
        r->members[i].id = i + 1;
        r->members[i].store = set->of[i];
        snprintf(r->members[i].address, ADDRESS_MAX, "%s",
                 address_of(a, &set->of[i]));
    }
    rv = roster_write_promise(a->options->raft_path, r);
    if (rv != 0) {
        end(a, rv, err_str(rv));
        return;
    }
    bootstrap_plan_promise(&a->meeting);
    a->news = true;
}

static void begin(struct asker *a, const struct roster *r)
{
    int rv = roster_write(a->options->raft_path, r);

    *a->result = *r;
    end(a, rv, err_str(rv));
}

/* The other nodes no longer count this node as a possible initial member. */
static void leave_bootstrap(struct asker *a)
{
    a->meeting.self.role = MEET_REPLICA;
}

/* Records that this node asks to join. It may be a member from now on, so it
 * never makes a promise. Members in turn admit no new node that has made one.
 * If a member has made a promise, that promise therefore created its
 * cluster. */
static void note_asking(struct asker *a)
{
    int rv;

    if (a->promise.joining || a->promise.n > 0) {
        return;
    }
    a->promise.joining = true;
    rv = roster_write_promise(a->options->raft_path, &a->promise);
    if (rv != 0) {
        end(a, rv, err_str(rv));
        return;
    }
    leave_bootstrap(a);
}

void discovery_step(struct asker *a)
{
    enum bootstrap_plan_next next;

    if (a->survey.stopped) {
        return;
    }
    next = bootstrap_plan_step(&a->meeting, clock_us());
    a->joins = next == BOOTSTRAP_PLAN_JOIN;
    if (next == BOOTSTRAP_PLAN_PROMISE) {
        promise(a);
    } else if (next == BOOTSTRAP_PLAN_JOIN) {
        note_asking(a);
    } else if (next == BOOTSTRAP_PLAN_CREATE) {
        log_info("founding", "nodes=%u", a->promise.n);
        begin(a, &a->promise);
    }
}

/* A node that promised to create this cluster starts like the other initial
 * members, because the first log entry names exactly those members. */
void discovery_join(struct asker *a, const struct join_answer *answer)
{
    static struct roster r;
    const struct member_info *self = NULL;

    for (unsigned i = 0; i < answer->n; i++) {
        if (uuid_equal(&answer->members[i].store, &a->promise.store)) {
            self = &answer->members[i];
        }
    }
    if (self == NULL) {
        return;
    }
    if (self->replica && a->role == MEET_ANY) {
        log_info("follows",
                 "why=\"this node joins as a replica, because the cluster has "
                 "all its voters. To make it a voter, run marmot "
                 "promote %" PRIu64 "\"",
                 self->id);
    }
    r = a->promise;
    r.cluster = answer->cluster;
    if (r.n == 0) {
        r.joining = true;
        r.shards = answer->shards;
        r.n = answer->n;
        memcpy(r.members, answer->members, sizeof r.members);
    }
    begin(a, &r);
}

void discovery_report(struct asker *a)
{
    uint64_t now = clock_us();
    const struct peer_addresses *places = &a->survey.places;
    char line[sizeof a->said], missing[TEXT_MAX];
    bool same;

    if (places->n == 0 && places->why[0] != '\0') {
        snprintf(line, sizeof line, "%s", places->why);
    } else if (a->joins && a->refused[0] != '\0') {
        snprintf(line, sizeof line, "%s", a->refused);
    } else if (a->promise.joining && !a->joins) {
        snprintf(line, sizeof line,
                 "no cluster answers at %.400s, where this node has already "
                 "asked to join one. If that cluster no longer exists, start "
                 "with an empty -raft-path",
                 a->options->peers);
    } else {
        bootstrap_plan_why(&a->meeting, now, a->options->peers, line,
                           sizeof line);
    }
    peer_addresses_missing(places, a->survey.reached, missing, sizeof missing);
    if (missing[0] != '\0' && !a->joins) {
        size_t len = strlen(line);
        snprintf(line + len, sizeof line - len, "; no answer from %.400s",
                 missing);
    }
    waiting_report(line, a->joins ? "" : missing, a->joins);
    same = strcmp(line, a->said) == 0;
    if (now - a->said_us >= (same ? SAY_AGAIN_US : SAY_NEWS_US)) {
        log_warn("waiting", "why=\"%s\"", line);
        memcpy(a->said, line, sizeof line);
        a->said_us = now;
    }
}

/* ---- starting ------------------------------------------------------------ */

/* The id begins with the host's position in -peers, so that promise() numbers
 * the hosts in that order. Hosts that the list does not name come last. */
static int make_store_id(const struct options *o, struct uuid *out)
{
    int rv = uuid_random(out);

    if (rv == 0) {
        out->b[0] = (uint8_t)peer_addresses_position(o->peers, o->advertise);
    }
    return rv;
}

/* Loads or creates the id of the Raft directory. The id is durable before any
 * other node receives it. */
static int ensure_store_id(struct asker *a)
{
    const struct options *o = a->options;
    int rv = folder_make(o->raft_path);

    if (rv != 0) {
        snprintf(a->why, a->why_size, "cannot create the directory %s: %s",
                 o->raft_path, err_str(rv));
        return rv;
    }
    rv = roster_read_promise(o->raft_path, &a->promise, a->why, a->why_size);
    if (rv != ERR_NOT_FOUND) {
        return rv;
    }
    rv = a->result->joining
             ? 0
             : roster_check_no_store(o->raft_path, a->why, a->why_size);
    if (rv != 0) {
        return rv;
    }
    /* An earlier -join may have chosen the id. */
    a->promise.store = a->result->store;
    a->promise.joining = a->result->joining;
    if (!a->result->joining && make_store_id(o, &a->promise.store) != 0) {
        snprintf(a->why, a->why_size, "the kernel provides no random numbers");
        return ERR_IO;
    }
    rv = roster_write_promise(o->raft_path, &a->promise);
    if (rv != 0) {
        snprintf(a->why, a->why_size, "cannot write into %s: %s", o->raft_path,
                 err_str(rv));
    }
    return rv;
}

static void introduce(struct asker *a)
{
    const struct options *o = a->options;
    struct meet self = {.store = a->promise.store,
                        .role = o->replica      ? MEET_REPLICA
                                : o->role_given ? MEET_VOTER
                                                : MEET_ANY,
                        .expect = o->expect,
                        .shards = o->shards};

    snprintf(self.address, sizeof self.address, "%s", o->advertise);
    for (unsigned i = 0; i < a->promise.n; i++) {
        store_set_add(&self.promised, &a->promise.members[i].store);
    }
    a->role = self.role;
    bootstrap_plan_init(&a->meeting, &self);
    if (a->promise.joining || o->only_joins) {
        leave_bootstrap(a);
    }
}

int discovery_run(const struct options *o, struct roster *r, char *why,
                  size_t size)
{
    static struct asker a;
    struct secrets_options with = options_secrets(o);
    int rv;

    memset(&a, 0, sizeof a);
    a.options = o;
    a.result = r;
    a.why = why;
    a.why_size = size;
    rv = ensure_store_id(&a);
    if (rv == 0 && (with.secret_file != NULL || with.tls_dir != NULL)) {
        rv = secrets_open(&with, &a.survey.secrets, why, size);
    }
    if (rv != 0) {
        return rv;
    }
    introduce(&a);
    a.survey.events = &meet_events;
    a.survey.data = &a;
    a.survey.names = o->peers;
    a.survey.insecure = o->insecure;
    a.survey.patience_ms = PATIENCE_MS;
    survey_open(&a.survey);
    rv = survey_listen(&a.survey, o->bind);
    if (rv == 0) {
        log_info("meeting", "at=%s expect=%u", o->peers, o->expect);
        a.said_us = clock_us();
        survey_run(&a.survey);
        rv = a.status;
    } else {
        snprintf(why, size, "cannot listen at -bind %s: %s", o->bind,
                 uv_strerror(rv));
    }
    survey_close(&a.survey);
    secrets_close(a.survey.secrets);
    return rv;
}
