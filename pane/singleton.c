#include "pane/singleton.h"

#include <inttypes.h>

#include "base/flags.h"
#include "pane/answer.h"
#include "pane/application.h"
#include "pane/health.h"
#include "pane/metrics_text.h"
#include "pane/server_internal.h"

static json_t *unfit_hosts(const struct pane_singleton *role)
{
    json_t *hosts = json_array();

    for (unsigned i = 0; i < role->n_unfit; i++) {
        json_array_append_new(
            hosts,
            json_pack("{s:I, s:o}", "node", (json_int_t)role->unfit[i].node,
                      "why", answer_string(role->unfit[i].why)));
    }
    return hosts;
}

static json_t *candidates(const struct pane_singleton *role)
{
    json_t *nodes = json_array();

    for (unsigned i = 0; i < role->n_candidates; i++) {
        json_array_append_new(nodes,
                              json_integer((json_int_t)role->candidates[i]));
    }
    return nodes;
}

static json_t *describe(const struct pane_singleton *role)
{
    return json_pack(
        "{s:s, s:s, s:o, s:I, s:s?, s:o, s:o, s:s?, s:o, s:b, s:o}", "name",
        role->name, "state", role->state, "node",
        role->node == 0 ? json_null() : json_integer((json_int_t)role->node),
        "generation", (json_int_t)role->generation, "here",
        role->active_here    ? "active"
        : role->standby_here ? "standby"
                             : NULL,
        "running", json_boolean(role->running), "standbys",
        json_integer(role->standbys), "problem", role->problem, "unfit",
        unfit_hosts(role), "starting", role->starting, "candidates",
        candidates(role));
}

json_t *singleton_json(const struct pane_singleton *role)
{
    return role->generation == 0 ? json_null() : describe(role);
}

static void list_role(void *roles, const struct pane_singleton *role)
{
    json_array_append_new(roles, describe(role));
}

json_t *singletons_json(const struct pane_source *s)
{
    json_t *roles = json_array();

    s->singletons(s->of, list_role, roles);
    return roles;
}

static void list_role_move(void *list, const struct pane_role_move *h)
{
    json_array_append_new(
        list,
        json_pack("{s:I, s:s, s:s, s:I, s:I, s:I, s:s, s:s, s:o}", "time",
                  (json_int_t)h->time_s, "kind", h->kind, "database", h->name,
                  "generation", (json_int_t)h->generation, "from",
                  (json_int_t)h->from, "to", (json_int_t)h->to, "cause",
                  h->cause, "why", h->why, "pause_seconds",
                  h->pause_ms == 0 ? json_null()
                                   : json_real((double)h->pause_ms / 1000)));
}

json_t *role_moves_json(const struct pane_source *s)
{
    json_t *list = json_array();

    s->role_moves(s->of, list_role_move, list);
    return list;
}

static void put_running(void *out, const struct pane_singleton *role)
{
    put(out, "marmot_singleton_running{db=\"%s\"} %d\n", role->name,
        role->running);
}

static void put_standbys(void *out, const struct pane_singleton *role)
{
    put(out, "marmot_singleton_standbys{db=\"%s\"} %u\n", role->name,
        role->standbys);
}

static void put_generation(void *out, const struct pane_singleton *role)
{
    put(out, "marmot_singleton_generation{db=\"%s\"} %" PRIu64 "\n", role->name,
        role->generation);
}

static void put_overtaken(void *out, const struct pane_singleton *role)
{
    put(out,
        "marmot_singleton_commits_before_files_total{db=\"%s\"} %" PRIu64 "\n",
        role->name, role->commits_before_files);
}

void singleton_metrics(const struct pane_source *s, struct buf *out)
{
    head(out, "marmot_singleton_running", "gauge",
         "1 if the program runs on a host that can commit.");
    s->singletons(s->of, put_running, out);
    head(out, "marmot_singleton_standbys", "gauge",
         "Hosts that are fit to take the role over.");
    s->singletons(s->of, put_standbys, out);
    head(out, "marmot_singleton_generation", "gauge",
         "How often the role was taken.");
    s->singletons(s->of, put_generation, out);
    head(out, "marmot_singleton_commits_before_files_total", "counter",
         "Commits on this host that preceded a closed mirrored file.");
    s->singletons(s->of, put_overtaken, out);
}

enum MHD_Result singleton_answer_health(const struct pane_options *o,
                                        struct MHD_Connection *c,
                                        const char *name)
{
    const struct pane_source *s = o->source;
    struct pane_singleton role;

    if (s->singleton(s->of, name, &role) != 0) {
        return answer_error(
            c, MHD_HTTP_NOT_FOUND,
            "this node has no such database or application. See "
            "marmot status");
    }
    for (unsigned i = 0; o->monitor && i < role.n_unfit; i++) {
        role.unfit[i].why = HEALTH_PRIVATE_REASON;
    }
    return answer_json(
        c, role.active_here ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
        json_pack("{s:s, s:o, s:o, s:o}", "status",
                  role.active_here ? "active" : "standby", "path",
                  answer_string(o->monitor ? NULL : role.path), "local_files",
                  answer_string(o->monitor ? NULL : role.local_files),
                  "singleton", describe(&role)));
}

/* Leaves *out unchanged if the request lacks the argument. */
static bool read_number(struct MHD_Connection *c, const char *name,
                        uint64_t *out)
{
    const char *text =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, name);

    return text == NULL || flags_number(text, 1, INT64_MAX, out);
}

/* Returns NULL, or the usage if the arguments are wrong. */
static const char *parse_change(struct MHD_Connection *c, enum route_kind route,
                                struct pane_singleton_change *out)
{
    if (route == ROUTE_RETIRE) {
        out->kind = PANE_RETIRE;
        return NULL;
    }
    if (route == ROUTE_STOP || route == ROUTE_START) {
        out->kind = route == ROUTE_STOP ? PANE_STOP : PANE_START;
        return NULL;
    }
    if (route == ROUTE_SWITCHOVER) {
        out->kind = PANE_SWITCHOVER;
        return read_number(c, "to", &out->to) &&
                       read_number(c, "generation", &out->generation)
                   ? NULL
                   : "/switchover/NAME?to=NODE&generation=N: NODE and N must "
                     "be positive numbers";
    }
    out->kind = route == ROUTE_DRILL   ? PANE_DRILL
                : route == ROUTE_PAUSE ? PANE_PAUSE
                                       : PANE_RESUME;
    return read_number(c, "token", &out->token) && out->token != 0
               ? NULL
               : "add ?token=N, with a positive number";
}

static json_t *drill_json(const struct pane_source *s,
                          const struct pane_singleton_change *change)
{
    struct pane_singleton role;
    bool found = s->singleton(s->of, change->db, &role) == 0;

    return json_pack("{s:o, s:o}", "singleton",
                     found ? singleton_json(&role) : json_null(), "hosts",
                     application_drill_json(s, change->db, change->token));
}

enum MHD_Result singleton_answer_change(const struct pane_source *s,
                                        struct MHD_Connection *c,
                                        const struct route *route)
{
    struct pane_singleton_change change = {.db = route->name};
    const char *usage = parse_change(c, route->kind, &change);
    char why[TEXT_MAX] = "";
    int rv;

    if (usage != NULL) {
        return answer_error(c, MHD_HTTP_BAD_REQUEST, usage);
    }
    rv = s->change_singleton(s->of, &change, why, sizeof why);
    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    if (change.kind == PANE_DRILL) {
        return answer_json(c, MHD_HTTP_ACCEPTED, drill_json(s, &change));
    }
    return answer_json(
        c, MHD_HTTP_ACCEPTED,
        json_pack(
            "{s:s, s:o*}", "database", change.db, "done",
            change.kind == PANE_SWITCHOVER ? NULL : json_boolean(change.done)));
}
