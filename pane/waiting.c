#include "pane/waiting.h"

#include <stdio.h>
#include <string.h>

#include "base/version.h"
#include "pane/answer.h"
#include "pane/conditions.h"
#include "pane/health.h"

#define METRICS_BYTES_MAX 65536u

static json_t *node_of(const struct pane_waiting *w)
{
    return json_pack(
        "{s:n, s:n, s:n, s:s, s:s, s:o, s:o, s:b}", "id", "cluster", "shards",
        "role", w->replica ? "replica" : "voter", "version", version_text,
        "bind", answer_string(w->bind), "advertise",
        answer_string(w->advertise), "starting", w->missing[0] == '\0');
}

static json_t *health_of(const struct pane_waiting *w)
{
    struct conditions found = {0};
    json_t *health;

    conditions_add(&found, CONDITION_STARTING, "%s", w->why);
    health = health_document(NULL, &found, PANE_STARTING);
    conditions_close(&found);
    return health;
}

static enum MHD_Result send_metrics(struct MHD_Connection *c,
                                    const struct pane_waiting *w)
{
    struct conditions found = {0};
    struct buf out;

    buf_init(&out, METRICS_BYTES_MAX);
    conditions_add(&found, CONDITION_STARTING, "%s", w->why);
    health_metrics(NULL, &found, PANE_STARTING, &out);
    conditions_close(&found);
    return answer_text(c, MHD_HTTP_OK,
                       "text/plain; version=0.0.4; charset=utf-8", &out);
}

static json_t *status_of(const struct pane_waiting *w)
{
    json_t *missing = json_array();
    char list[sizeof w->missing], *rest = list;
    const char *host;

    memcpy(list, w->missing, sizeof list);
    while ((host = strsep(&rest, ",")) != NULL) {
        if (*host != '\0') {
            json_array_append_new(missing, answer_string(host));
        }
    }
    return json_pack("{s:o, s:o, s:{s:o}, s:[], s:[], s:[], s:[]}", "node",
                     node_of(w), "health", health_of(w), "waiting", "missing",
                     missing, "peers", "groups", "databases", "sinks");
}

/* A browser reloads the text until the dashboard replaces it. */
static enum MHD_Result send_page(struct MHD_Connection *c, const char *text)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(
        strlen(text), (void *)text, MHD_RESPMEM_MUST_COPY);

    if (r != NULL) {
        MHD_add_response_header(r, "Content-Type", "text/plain; charset=utf-8");
        MHD_add_response_header(r, "Refresh", "2");
    }
    return answer_response(c, MHD_HTTP_OK, r);
}

enum MHD_Result waiting_serve(const struct pane_options *o,
                              struct MHD_Connection *c, const struct route *r,
                              const struct pane_waiting *w)
{
    char text[sizeof w->why + 64];

    snprintf(text, sizeof text, "this node is waiting for its cluster: %s",
             w->why);
    switch (r->kind) {
    case ROUTE_PAGE:
        return send_page(c, text);
    case ROUTE_HEALTH:
        return health_answer(o, c, MHD_HTTP_SERVICE_UNAVAILABLE, health_of(w));
    case ROUTE_INFO:
        return answer_json(c, MHD_HTTP_OK, node_of(w));
    case ROUTE_STATUS:
        return answer_json(c, MHD_HTTP_OK, status_of(w));
    case ROUTE_METRICS:
        return send_metrics(c, w);
    default:
        return w->missing[0] == '\0'
                   ? answer_again(c, text)
                   : answer_error(c, MHD_HTTP_SERVICE_UNAVAILABLE, text);
    }
}
