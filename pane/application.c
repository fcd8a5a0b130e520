#include "pane/application.h"

#include "pane/answer.h"
#include "pane/health_words.h"
#include "pane/metrics_text.h"

struct tally {
    unsigned all, serving, standbys;
};

static void count(void *arg, const struct pane_application *a)
{
    struct tally *t = arg;

    t->all += !a->is_elsewhere || a->awaits_connect;
    t->serving += a->takes_requests;
    t->standbys += a->state == APPLICATION_STANDBY;
}

/* Applications that share a node must not take each other out of service. */
const char *applications_refusal(const struct pane_source *s)
{
    struct tally t = {0};

    s->applications(s->of, count, &t);
    if (t.all == 0 || t.serving > 0) {
        return NULL;
    }
    return t.standbys == t.all ? HEALTH_STANDBY : HEALTH_NOT_SERVING;
}

static void list_application(void *all, const struct pane_application *a)
{
    json_t *others;

    if (a->is_elsewhere) {
        return;
    }
    others = json_array();
    for (unsigned i = 0; i < a->n_others; i++) {
        const struct pane_application_host *host = &a->others[i];

        json_array_append_new(
            others, json_pack("{s:I, s:o, s:s}", "node", (json_int_t)host->node,
                              "label", answer_string(host->label), "state",
                              application_state_name(host->state)));
    }
    json_array_append_new(
        all,
        json_pack("{s:s, s:s?, s:s, s:b, s:o}", "name", a->name, "database",
                  a->database, "state", application_state_name(a->state),
                  "takes_requests", a->takes_requests, "others", others));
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
        json_array_append_new(all, json_pack("{s:s, s:I}", "name", a->name,
                                             "units", (json_int_t)a->units));
    }
}

json_t *applications_elsewhere_json(const struct pane_source *s)
{
    json_t *all = json_array();

    s->applications(s->of, list_elsewhere, all);
    return all;
}

static void put_states(void *out, const struct pane_application *a)
{
    for (enum application_state s = 0;
         !a->is_elsewhere && s < APPLICATION_STATES; s++) {
        put(out,
            "marmot_application_state{application=\"%s\",state=\"%s\"} %d\n",
            a->name, application_state_name(s), s == a->state);
    }
}

void application_metrics(const struct pane_source *s, struct buf *out)
{
    head(out, "marmot_application_state", "gauge",
         "1 for the state of an application on this host, 0 for the others.");
    s->applications(s->of, put_states, out);
}
