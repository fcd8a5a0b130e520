#include "pane/document.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/version.h"
#include "pane/answer.h"
#include "pane/application.h"
#include "pane/archive.h"
#include "pane/conditions.h"
#include "pane/health.h"
#include "pane/host_rows.h"
#include "pane/labels.h"
#include "pane/singleton.h"

/* The parts of the status document, while the node reports them. */
struct status {
    const struct pane_source *source;
    struct conditions found;
    struct summary summary;
    struct listing databases, sinks;
    json_t *peers, *groups;
};

static json_t *integer(uint64_t n)
{
    return json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n);
}

/* 64 bits that are no number to count with. */
static json_t *hex(uint64_t n)
{
    char text[17];

    snprintf(text, sizeof text, "%016" PRIx64, n);
    return json_string(text);
}

static json_t *seconds(uint64_t ms)
{
    return json_real((double)ms / 1000);
}

static json_t *lag_seconds(uint64_t ms)
{
    return ms == PANE_LAG_UNKNOWN ? json_null() : seconds(ms);
}

/* "txid:hash", as PRAGMA marmot_position has it. */
static json_t *position(uint64_t txid, uint64_t hash)
{
    char text[40];

    snprintf(text, sizeof text, "%" PRIu64 ":%016" PRIx64, txid, hash);
    return json_string(text);
}

static json_t *string_or_null(const char *text)
{
    return text == NULL || text[0] == '\0' ? json_null() : answer_string(text);
}

/* 0: nobody. */
static json_t *node_or_null(uint64_t id)
{
    return id == 0 ? json_null() : integer(id);
}

static json_t *health_of(enum pane_health health, const char *why)
{
    return json_pack("{s:s, s:o}", "status", health_word(health), "why",
                     string_or_null(why));
}

static json_t *time_or_null(int64_t time)
{
    return time == 0 ? json_null() : json_integer(time);
}

static json_t *node_of(const struct pane_node *n)
{
    return json_pack(
        "{s:{s:o, s:o}, s:o, s:s, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, "
        "s:o, s:b, s:o, s:o, s:b, s:o, s:o, s:b, s:o, s:o, s:o}",
        "tls", "peers_expire", time_or_null(n->peers_expire), "pane_expires",
        time_or_null(n->pane_expires), "id", integer(n->id), "role",
        n->replica ? "replica" : "voter", "version", version_text, "cluster",
        string_or_null(n->cluster), "store", string_or_null(n->store),
        "uptime_seconds", seconds(n->uptime_us / 1000), "bind",
        answer_string(n->bind), "advertise", answer_string(n->advertise),
        "shards", integer(n->shards), "sessions", integer(n->sessions),
        "log_bytes", integer(n->log_bytes), "log_bytes_max",
        integer(n->log_bytes_max), "adding_shards", n->growing,
        "databases_to_move", integer(n->to_move), "db_dir",
        string_or_null(n->db_dir), "staged_restore", true, "cluster_databases",
        integer(n->cluster_databases), "uid", integer(geteuid()), "starting",
        n->starting, "followers", integer(n->followers), "cluster_followers",
        integer(n->cluster_followers), "features", integer(n->features));
}

/* A member that is not connected cannot report for how long it has lagged. */
static void add_lag(json_t *peer, const struct summary *s,
                    const struct peer_status *p)
{
    const struct member_lag *lag =
        s->lag_unknown ? NULL : summary_lag(s, p->id);

    json_object_set_new(peer, "lag",
                        lag != NULL ? integer(lag->txns) : json_null());
    json_object_set_new(
        peer, "lag_seconds",
        lag != NULL && p->connected ? lag_seconds(lag->ms) : json_null());
}

static void add_peer(void *arg, const struct peer_status *p)
{
    struct status *status = arg;
    char host[ADDRESS_MAX];
    json_t *peer = json_pack(
        "{s:o, s:o, s:o, s:s, s:b, s:b, s:b, s:o, s:o, s:o, s:o, s:o}", "id",
        integer(p->id), "version", string_or_null(p->version), "address",
        answer_string(p->address), "role", p->replica ? "replica" : "voter",
        "self", p->self, "leaving", p->leaving, "connected", p->connected,
        "silent_seconds", p->heard ? seconds(p->silent_ms) : json_null(),
        "refused", string_or_null(p->refused), "secured",
        string_or_null(p->secured), "sent_bytes", integer(p->sent_bytes),
        "received_bytes", integer(p->received_bytes));

    (void)address_split(p->address, host);
    json_object_set_new(peer, "host", answer_string(host));
    json_object_set_new(peer, "witness", json_boolean(p->witness));
    json_object_set_new(peer, "never_leads", json_boolean(p->never_leads));
    json_object_set_new(peer, "write_through", json_boolean(p->write_through));
    json_object_set_new(peer, "round_trip_seconds",
                        p->round_trip_us == 0
                            ? json_null()
                            : json_real((double)p->round_trip_us / 1e6));
    add_lag(peer, &status->summary, p);
    json_array_append_new(status->peers, peer);
}

static void add_group(void *arg, const struct group_status *g)
{
    struct status *status = arg;

    summary_add_shard(&status->summary, g);
    json_array_append_new(
        status->groups,
        json_pack(
            "{s:o, s:o, s:o, s:s, s:o, s:b, s:b, s:o, s:o, s:o, s:o, s:o, "
            "s:o, s:o, s:o}",
            "shard", integer(g->number), "databases",
            integer(status->summary.by_shard[g->number]), "leader",
            node_or_null(g->leader), "role", g->role, "preferred",
            integer(g->preferred), "by_hand", g->by_hand, "quorum", g->quorum,
            "term", integer(g->term), "commit", integer(g->commit), "applied",
            integer(g->applied), "last", integer(g->last), "log_entries",
            integer(g->log_entries), "log_bytes", integer(g->log_bytes),
            "leader_changes", integer(g->leader_changes), "lease_handovers",
            integer(g->lease_handovers)));
}

static json_t *on_node(const struct pane_copy *c, bool lag_known)
{
    static const char *const words[] = {
        [PANE_COPY_READY] = "ready",
        [PANE_COPY_COMING] = "coming",
        [PANE_COPY_REFUSED] = "refused",
        [PANE_COPY_NONE] = "none",
        [PANE_COPY_HELD] = "held",
        [PANE_COPY_UNCONFIRMED] = "unconfirmed"};

    return json_pack("{s:o, s:s, s:b, s:b, s:o, s:o, s:o}", "node",
                     integer(c->node), "state", words[c->state], "connected",
                     c->connected, "in_step", c->in_step, "position",
                     c->told ? position(c->txid, c->hash) : json_null(), "lag",
                     lag_known ? integer(c->lag) : json_null(), "lag_seconds",
                     lag_known ? lag_seconds(c->lag_ms) : json_null());
}

static json_t *copies_of(const struct pane_database *d)
{
    json_t *list = json_array();

    for (unsigned i = 0; i < d->n_copies; i++) {
        json_array_append_new(
            list,
            on_node(&d->copies[i], d->copies[i].told && !d->freshness_unknown));
    }
    return list;
}

static json_t *copy_of(const struct pane_database *d)
{
    return json_pack(
        "{s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "state", d->state,
        "position", position(d->applied_txid, d->applied_hash), "checksum",
        hex(d->checksum), "page_size", integer(d->page_size), "pages",
        integer(d->pages), "image_percent",
        d->image_percent < 0 ? json_null()
                             : integer((unsigned)d->image_percent),
        "wal_frames", integer(d->wal_frames), "wal_written_back",
        integer(d->wal_written_back), "progress", string_or_null(d->progress));
}

static json_t *writing_of(const struct pane_database *d)
{
    return json_pack(
        "{s:s, s:o, s:o, s:o, s:b, s:o, s:o}", "slot", d->slot, "pid",
        node_or_null(d->slot_pid), "sessions", integer(d->sessions), "waiting",
        integer(d->waiters), "lease_here", d->lease_here, "lease_holder",
        node_or_null(d->lease_holder), "locked_why", string_or_null(d->why));
}

static json_t *counts_of(const struct pane_database *d)
{
    return json_pack("{s:o, s:o, s:o, s:o, s:o}", "commits",
                     integer(d->commits), "conflicts", integer(d->conflicts),
                     "images_sent", integer(d->images_sent), "images_received",
                     integer(d->images_received), "checkpoints",
                     integer(d->checkpoints));
}

static json_t *changes_of(const struct pane_database *d)
{
    return !d->tells_changes
               ? json_null()
               : json_pack("{s:o, s:o, s:o}", "txid", integer(d->changes_txid),
                           "lines", integer(d->changes_lines), "lost",
                           integer(d->changes_lost));
}

static json_t *verifying_of(const struct pane_database *d)
{
    return d->verify_pages == 0
               ? json_null()
               : json_pack("{s:o, s:o}", "pages", integer(d->verify_pages),
                           "read", integer(d->verify_read));
}

static json_t *restore_of(const struct pane_database *d)
{
    return d->restore.id == 0
               ? json_null()
               : json_pack("{s:o, s:s, s:o, s:o, s:o}", "id",
                           integer(d->restore.id), "state", d->restore.state,
                           "why", string_or_null(d->restore.why), "pages",
                           integer(d->restore.pages), "done",
                           integer(d->restore.done));
}

struct programs {
    json_t *list;
    uint32_t user;
};

static json_t *release_or_null(uint32_t release)
{
    return release == 0
               ? json_null()
               : json_sprintf("%u.%u.%u", release / RELEASE_PART / RELEASE_PART,
                              release / RELEASE_PART % RELEASE_PART,
                              release % RELEASE_PART);
}

static void add_program(void *arg, const struct pane_program *p)
{
    const struct programs *programs = arg;

    if (programs->user == SELECTION_EVERY_USER || programs->user == p->user) {
        json_array_append_new(
            programs->list,
            json_pack("{s:o, s:o, s:o, s:o, s:o}", "name",
                      string_or_null(p->name), "pid",
                      p->pid == 0 ? json_null() : integer(p->pid), "method",
                      string_or_null(p->method), "no_vfs_reason",
                      string_or_null(p->no_vfs), "version",
                      release_or_null(p->release)));
    }
}

static json_t *programs_of(const struct status *status, const char *name)
{
    struct programs programs = {json_array(),
                                status->databases.selection->user};

    status->source->programs(status->source->of, name, add_program, &programs);
    return programs.list;
}

/* A label that is not UTF-8 could be mistaken for another one. */
static json_t *label_of(const struct pane_database *d)
{
    json_t *label = json_string(d->label);

    return label != NULL ? label : answer_string(d->name);
}

static void list_database(void *arg, const struct pane_database *d)
{
    struct status *status = arg;
    json_t *rows =
        listing_admit(&status->databases, d->name, d->label, database_grade(d));

    if (rows == NULL) {
        return;
    }
    json_array_append_new(
        rows,
        json_pack(
            "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, "
            "s:o, s:o, s:o, s:o, s:b, s:o, s:o, s:o, s:o, s:o, s:b, s:o, s:s, "
            "s:b}",
            "name", answer_string(d->name), "health",
            health_of(d->health, d->health_why), "path", answer_string(d->path),
            "shard", integer(d->group), "uuid", string_or_null(d->uuid),
            "position", d->known ? position(d->txid, d->hash) : json_null(),
            "lag", d->freshness_unknown ? json_null() : integer(d->lag),
            "lag_seconds",
            d->freshness_unknown ? json_null() : lag_seconds(d->lag_ms),
            "lag_queued", integer(d->waiting_txns), "copy", copy_of(d),
            "copies", copies_of(d), "may_lose",
            d->known ? integer(d->may_lose) : json_null(), "writing",
            writing_of(d), "counts", counts_of(d), "verifying", verifying_of(d),
            "single_copy", d->single_copy, "changes", changes_of(d), "restore",
            restore_of(d), "singleton", singleton_json(&d->singleton),
            "archive", archive_database_document(&d->archived), "programs",
            programs_of(status, d->name), "internal", d->internal, "label",
            label_of(d), "verdict", grade_name(database_grade(d)),
            "writers_blocked", d->writers_blocked));
}

static void add_database(void *arg, const struct pane_database *d)
{
    struct status *status = arg;

    summary_add_database(&status->summary, d);
    list_database(status, d);
}

static void add_databases(const struct pane_source *s,
                          const struct selection *selection,
                          struct status *status)
{
    if (selection->name[0] != '\0' ||
        (selection->limit == SELECTION_ALL && selection->offset == 0)) {
        s->databases(s->of, selection->name, add_database, status);
    } else {
        struct pane_page page = {selection->match, selection->offset,
                                 selection->limit};
        unsigned matching =
            s->overview(s->of, &page, &status->summary, list_database, status);

        status->databases.matching = matching;
    }
}

static void add_sink(void *arg, const struct pane_sink *k)
{
    struct status *status = arg;
    char room[PATH_MAX];
    json_t *rows =
        listing_admit(&status->sinks, k->db,
                      status->source->label(status->source->of, k->db, room),
                      sink_has_problem(k) ? GRADE_UNHEALTHY : GRADE_HEALTHY);

    if (rows == NULL) {
        return;
    }
    json_array_append_new(
        rows,
        json_pack("{s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "database",
                  k->db, "id", hex(k->id), "url", answer_string(k->url), "node",
                  node_or_null(k->node), "txid",
                  k->known ? integer(k->txid) : json_null(), "behind",
                  integer(k->behind), "behind_seconds", seconds(k->behind_ms),
                  "lost", integer(k->lost), "why", string_or_null(k->why)));
}

/* ---- what is asked first ------------------------------------------------- */

static json_t *verdict_of(const struct status *status)
{
    char text[TEXT_MAX];
    enum grade verdict = conditions_verdict(&status->found, text, sizeof text);
    size_t nodes = json_array_size(status->peers);
    unsigned databases = status->summary.total - status->summary.internal;

    if (verdict == GRADE_HEALTHY) {
        snprintf(text, sizeof text, "%zu node%s, %u database%s", nodes,
                 nodes == 1 ? "" : "s", databases, databases == 1 ? "" : "s");
    }
    return json_pack("{s:s, s:o}", "state", grade_name(verdict), "text",
                     answer_string(text));
}

static json_t *totals_of(const struct status *status)
{
    const struct summary *s = &status->summary;

    return json_pack("{s:o, s:o, s:o, s:o, s:o, s:o}", "total",
                     integer(s->total), "internal", integer(s->internal),
                     "unhealthy", integer(s->by_grade[GRADE_UNHEALTHY]),
                     "degraded", integer(s->by_grade[GRADE_DEGRADED]),
                     "matching", integer(status->databases.matching), "bytes",
                     integer(s->bytes));
}

static json_t *activity_of(const struct pane_recent *r)
{
    json_t *commits = json_array(), *latency = json_array();

    for (unsigned i = 0; i < r->n_slices; i++) {
        uint64_t us = r->slices[i].latency_us;
        json_array_append_new(commits, integer(r->slices[i].commits));
        json_array_append_new(
            latency, us == 0 ? json_null() : json_real((double)us / 1e6));
    }
    return json_pack("{s:i, s:o, s:o}", "slice_seconds", (int)r->slice_seconds,
                     "commits", commits, "latency_seconds", latency);
}

static json_t *disks_of(const struct pane_recent *r)
{
    json_t *disks = json_array();

    for (unsigned i = 0; i < r->n_disks; i++) {
        const struct pane_disk *d = &r->disks[i];
        json_array_append_new(
            disks, json_pack("{s:o, s:o, s:o}", "path", answer_string(d->path),
                             "free_bytes", integer(d->free_bytes), "size_bytes",
                             integer(d->size_bytes)));
    }
    return disks;
}

static void add_event(void *arg, const struct pane_event *e)
{
    json_array_append_new(
        arg, json_pack("{s:I, s:s, s:s, s:o, s:i}", "time", (json_int_t)e->time,
                       "level", e->level, "event", e->what, "text",
                       answer_string(e->text), "more", (int)e->more));
}

static json_t *transactions_of(const struct pane_recent *r)
{
    json_t *list = json_array();

    for (unsigned i = 0; i < r->n_transactions; i++) {
        const struct pane_transaction *t = &r->transactions[i];

        json_array_append_new(
            list,
            json_pack("{s:o, s:o, s:o, s:f}", "database",
                      answer_string(t->database), "node", integer(t->node),
                      "program", answer_string(t->program), "seconds",
                      (double)t->held_us / 1e6));
    }
    return list;
}

static json_t *overview_of(const struct pane_source *s,
                           const struct pane_node *n,
                           const struct status *status)
{
    const struct summary *sum = &status->summary;
    const struct pane_recent *r = s->recent(s->of);
    json_t *events = json_array();

    s->events(s->of, add_event, events);
    return json_pack("{s:o, s:o, s:o, s:b, s:o, s:o, s:o, s:o}", "verdict",
                     verdict_of(status), "databases", totals_of(status),
                     "may_lose", integer(summary_may_lose(sum, n)), "majority",
                     sum->shards > 0 && !sum->without_quorum, "activity",
                     activity_of(r), "disks", disks_of(r), "events", events,
                     "long_transactions", transactions_of(r));
}

static void add_former_name(void *names, const char *name, const char *current)
{
    json_object_set_new(names, name, json_string(current));
}

static json_t *former_names_json(const struct pane_source *s)
{
    json_t *names = json_object();

    s->former_names(s->of, add_former_name, names);
    return names;
}

/* The dashboard needs the real names only for its requests. */
static void add_dashboard_rows(const struct pane_source *s, json_t *document)
{
    json_t *shared = host_rows(document, time(NULL));
    json_t *rows = json_deep_copy(shared);

    json_decref(shared);
    labels_apply(rows, "takes_over", s->label, s->of);
    labels_apply(document, "name", s->label, s->of);
    json_object_set_new(document, "rows", rows);
}

json_t *document_status(const struct pane_source *s,
                        const struct selection *selection)
{
    struct status status = {
        .source = s, .peers = json_array(), .groups = json_array()};
    struct pane_node n = {.id = 0};
    enum pane_health health = s->conditions(s->of, &status.found);
    json_t *document;

    listing_init(&status.databases, selection);
    listing_init(&status.sinks, selection);
    s->node(s->of, &n);
    /* Peers and shards show totals over the databases, so these come first. */
    add_databases(s, selection, &status);
    s->peers(s->of, add_peer, &status);
    s->groups(s->of, add_group, &status);
    s->sinks(s->of, selection->name,
             selection->match[0] == '\0' ? selection->limit : SELECTION_ALL,
             add_sink, &status);
    document = json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "node", node_of(&n),
        "health", health_document(s, &status.found, health), "overview",
        overview_of(s, &n, &status), "peers", status.peers, "groups",
        status.groups, "databases", listing_take(&status.databases), "sinks",
        listing_take(&status.sinks), "archive", archive_document(s),
        "singletons", singletons_json(s));
    json_object_set_new(document, "role_moves", role_moves_json(s));
    json_object_set_new(document, "applications", applications_json(s));
    json_object_set_new(document, "applications_elsewhere",
                        applications_elsewhere_json(s));
    json_object_set_new(document, "former_names", former_names_json(s));
    if (selection->with_rows) {
        add_dashboard_rows(s, document);
    }
    conditions_close(&status.found);
    return document;
}

json_t *document_reads(const struct pane_source *s, unsigned *status)
{
    char why[TEXT_MAX] = "";
    bool work = s->reads_work(s->of, why, sizeof why);

    *status = work ? 200 : 503;
    return json_pack("{s:s, s:o}", "status", work ? "readable" : "unreadable",
                     "why", string_or_null(why));
}

json_t *document_info(const struct pane_source *s)
{
    struct pane_node n = {.id = 0};

    s->node(s->of, &n);
    return node_of(&n);
}

json_t *document_health(const struct pane_source *s, unsigned *status)
{
    struct conditions found = {0};
    enum pane_health health = s->conditions(s->of, &found);
    json_t *document = health_document(s, &found, health);

    *status = health >= PANE_STARTING ? 503 : 200;
    conditions_close(&found);
    return document;
}
