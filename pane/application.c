/* An application is a set of units that `marmot connect` has connected to
 * Marmot. The node lists each one with its state on this host and on the other
 * members. This file formats that list as JSON and as metrics, and keeps no
 * state.
 *
 * It also decides whether /health lets a load balancer use this host. Only the
 * applications of the highest rank count: servers before other services, and
 * services before jobs. An application that only other hosts have is ignored,
 * unless this host still awaits `marmot connect`. If none of those that count
 * takes requests, the status is "standby" if all are standbys, and otherwise
 * says that the host is not serving. */
#include "pane/application.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "pane/answer.h"
#include "pane/health_words.h"
#include "pane/metrics_text.h"

struct tally {
    enum application_rank rank; /* Only those of this rank are counted. */
    unsigned all, serving, standbys;
};

static void count(void *arg, const struct pane_application *a)
{
    struct tally *t = arg;

    if ((a->is_elsewhere && !a->awaits_connect) || a->rank < t->rank) {
        return;
    }
    if (a->rank > t->rank) {
        *t = (struct tally){.rank = a->rank};
    }
    t->all++;
    t->serving += a->takes_requests;
    t->standbys += a->here.state == APPLICATION_STANDBY;
}

/* Servers that share a node must not take each other out of service. */
const char *applications_refusal(const struct pane_source *s)
{
    struct tally t = {.rank = APPLICATION_JOB};

    s->applications(s->of, count, &t);
    if (t.all == 0 || t.serving > 0) {
        return NULL;
    }
    return t.standbys == t.all ? HEALTH_STANDBY : HEALTH_NOT_SERVING;
}

static json_t *version_of(uint32_t version)
{
    return version != 0 ? json_sprintf("%08" PRIx32, version) : json_null();
}

static json_t *describe_host(const struct pane_application_host *host)
{
    json_t *one =
        json_pack("{s:I, s:o, s:s, s:b}", "node", (json_int_t)host->node,
                  "label", answer_string(host->label), "state",
                  application_state_name(host->state), "serves", host->serves);

    if (host->is_observed) {
        json_object_set_new(one, "version", version_of(host->version));
        json_object_set_new(one, "outdated", json_boolean(host->is_outdated));
        json_object_set_new(one, "uses_database",
                            host->uses_database ? json_true() : json_null());
        json_object_set_new(one, "last_worked",
                            host->worked_s != 0
                                ? json_integer((json_int_t)host->worked_s)
                                : json_null());
        json_object_set_new(one, "last_worked_version",
                            version_of(host->worked_version));
    }
    return one;
}

static json_t *describe_others(const struct pane_application *a)
{
    json_t *others = json_array();

    for (unsigned i = 0; i < a->n_others; i++) {
        json_array_append_new(others, describe_host(&a->others[i]));
    }
    return others;
}

static void list_application(void *all, const struct pane_application *a)
{
    json_t *one;

    if (a->is_elsewhere) {
        return;
    }
    one = json_pack("{s:s, s:s?, s:b}", "name", a->name, "database",
                    a->database, "takes_requests", a->takes_requests);
    json_object_update_new(one, describe_host(&a->here));
    if (a->local_path != NULL) {
        json_object_set_new(
            one, "local_commit",
            json_pack("{s:o, s:I}", "path", answer_string(a->local_path),
                      "age_ms", (json_int_t)a->local_age_ms));
    }
    json_object_set_new(one, "others", describe_others(a));
    json_array_append_new(all, one);
}

json_t *applications_json(const struct pane_source *s)
{
    json_t *all = json_array();

    s->applications(s->of, list_application, all);
    return all;
}

static void list_elsewhere(void *all, const struct pane_application *a)
{
    if (a->is_elsewhere) {
        json_array_append_new(
            all, json_pack("{s:s, s:I, s:s, s:o}", "name", a->name, "units",
                           (json_int_t)a->units, "database", a->database,
                           "others", describe_others(a)));
    }
}

json_t *applications_elsewhere_json(const struct pane_source *s)
{
    json_t *all = json_array();

    s->applications(s->of, list_elsewhere, all);
    return all;
}

struct drill_listing {
    const char *database;
    uint64_t token;
    json_t *hosts;
};

static void add_drilled_host(const struct drill_listing *l,
                             const struct pane_application_host *host)
{
    bool inspected = host->drill_token == l->token;
    json_t *one;

    if (host->is_optional &&
        (host->state == APPLICATION_UNKNOWN ||
         (host->unfit[0] != '\0' && host->problem[0] == '\0'))) {
        return;
    }
    one = describe_host(host);
    json_object_update_new(
        one,
        json_pack("{s:b, s:b, s:b, s:b, s:o, s:o, s:o, s:o}", "needs_role",
                  host->needs_role, "confirmed", host->confirmed, "inspected",
                  inspected, "commit_failed", inspected && host->drill_failed,
                  "problem", answer_string(host->problem), "unfit",
                  answer_string(host->unfit), "local_files",
                  answer_string(host->local_files), "log",
                  answer_string(inspected ? host->drill_log : "")));
    json_array_append_new(l->hosts, one);
}

static void list_drilled(void *arg, const struct pane_application *a)
{
    const struct drill_listing *l = arg;

    if (!a->is_elsewhere && a->database != NULL &&
        strcmp(a->database, l->database) == 0) {
        add_drilled_host(l, &a->here);
        for (unsigned i = 0; i < a->n_others; i++) {
            add_drilled_host(l, &a->others[i]);
        }
    }
}

json_t *application_drill_json(const struct pane_source *s,
                               const char *database, uint64_t token)
{
    struct drill_listing l = {database, token, json_array()};

    s->applications(s->of, list_drilled, &l);
    return l.hosts;
}

static void put_up(void *out, const char *name, bool is_up)
{
    put(out, "marmot_application_up{application=\"%s\"} %d\n", name, is_up);
}

static void put_states(void *out, const struct pane_application *a)
{
    for (enum application_state s = 0;
         !a->is_elsewhere && s < APPLICATION_STATES; s++) {
        put(out,
            "marmot_application_state{application=\"%s\",state=\"%s\"} %d\n",
            a->name, application_state_name(s), s == a->here.state);
    }
}

void application_metrics(const struct pane_source *s, struct buf *out)
{
    head(out, "marmot_application_state", "gauge",
         "1 for the state of an application on this host, 0 for the others.");
    s->applications(s->of, put_states, out);
    head(
        out, "marmot_application_up", "gauge",
        "1 if some host serves an application, or marmot stop has stopped it.");
    s->known_applications(s->of, put_up, out);
}
