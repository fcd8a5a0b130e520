/* Each row describes one member: its connection to this node, the lag of its
 * copies, and the state of each application on it.
 *
 * An application's state has two possible sources in /status. The report comes
 * from the application's companion on that host. The role is an element of
 * `singletons`, and shows which host runs a singleton and which hosts are
 * candidates for it. The report is used if it has a known state. Otherwise the
 * state is derived from the role. A standby or waiting host that the role lists
 * as unfit is shown as "not fit".
 *
 * A host can take over if it is a connected standby of a role that is active.
 * An application whose state is unknown is omitted on a witness or a
 * replica. */
#include "pane/host_rows.h"

#include <stdio.h>
#include <string.h>

#include "base/json_fields.h"
#include "pane/member_names.h"

#define SPAN_BYTES 32

static bool has(const json_t *object, const char *key, const char *value)
{
    return strcmp(field_text(object, key), value) == 0;
}

/* Returns the element whose `key` is `value`. Without a key, it compares the
 * elements themselves. */
static const json_t *find(const json_t *array, const char *key,
                          const json_t *value)
{
    const json_t *one;
    size_t i;

    json_array_foreach(array, i, one)
    {
        if (json_equal(key != NULL ? json_object_get(one, key) : one, value)) {
            return one;
        }
    }
    return NULL;
}

static json_t *cell(const char *text, const char *tone)
{
    return json_pack("[s, s]", text, tone);
}

static const char *span(double seconds, char out[SPAN_BYTES])
{
    long long s = seconds > 0 ? (long long)seconds : 0;

    if (s < 120) {
        snprintf(out, SPAN_BYTES, "%lld s", s);
    } else if (s < 7200) {
        snprintf(out, SPAN_BYTES, "%lld min", s / 60);
    } else if (s < 172800) {
        snprintf(out, SPAN_BYTES, "%lld h", s / 3600);
    } else {
        snprintf(out, SPAN_BYTES, "%lld days", s / 86400);
    }
    return out;
}

/* ---- the node ------------------------------------------------------------ */

/* Returns true if the connection leaves this host without encryption. */
static bool is_plain(const json_t *peer)
{
    const char *at = field_text(peer, "address");

    return has(peer, "secured", "no") && strncmp(at, "127.", 4) != 0 &&
           strncmp(at, "localhost:", 10) != 0 &&
           strstr(at, ".localhost:") == NULL && strncmp(at, "[::1]", 5) != 0;
}

static json_t *link_cell(const json_t *peer)
{
    const json_t *silent = json_object_get(peer, "silent_seconds");
    char time[SPAN_BYTES];

    if (field_is_true(peer, "self")) {
        return cell("this node", "good");
    }
    if (field_is_true(peer, "connected")) {
        return field_is_true(peer, "leaving") ? cell("leaving", "warn")
               : is_plain(peer) ? cell("connected, not encrypted", "warn")
                                : cell("connected", "good");
    }
    if (!has(peer, "refused", "")) {
        return cell("refuses this node", "bad");
    }
    return json_is_number(silent)
               ? json_pack("[s+, s]", "down for ",
                           span(json_number_value(silent), time), "bad")
               : cell("down", "bad");
}

/* A witness has no copies, and neither has a cluster without databases. */
static bool has_copies(const json_t *status, const json_t *peer)
{
    const json_t *count =
        json_object_get(json_object_get(status, "node"), "cluster_databases");

    return !field_is_true(peer, "witness") &&
           (count == NULL || json_integer_value(count) > 0);
}

/* A lag of less than a second is normal under load. */
static json_t *lag_cell(const json_t *status, const json_t *peer)
{
    const json_t *lag = json_object_get(peer, "lag");
    json_int_t commits = json_integer_value(lag);
    double seconds = json_number_value(json_object_get(peer, "lag_seconds"));
    char time[SPAN_BYTES];

    if (!json_is_integer(lag)) {
        return cell(has_copies(status, peer) ? "unknown" : "-", "soft");
    }
    if (seconds >= 1) {
        return cell(span(seconds, time), "warn");
    }
    if (field_is_true(peer, "connected") &&
        !json_is_null(json_object_get(peer, "lag_seconds"))) {
        return cell("none", "soft");
    }
    if (commits == 0) {
        return cell(field_is_true(peer, "connected") ? "unknown" : "none",
                    "soft");
    }
    return json_pack("[o, s]",
                     json_sprintf("%" JSON_INTEGER_FORMAT " commit%s", commits,
                                  commits == 1 ? "" : "s"),
                     "warn");
}

/* ---- its applications ---------------------------------------------------- */

/* An application on one host. Either `report` or `role` may be NULL. */
struct instance {
    const json_t *peer;
    const json_t *report; /* It is the host's entry in the application. */
    const json_t *role;   /* It is an element of `singletons`. */
    bool has_companion;   /* Otherwise it is a singleton of marmot run. */
};

static bool is_holder(const struct instance *at)
{
    return json_equal(json_object_get(at->role, "node"),
                      json_object_get(at->peer, "id"));
}

/* A plain marmot run -singleton reports only through its role. */
static const char *state_in_role(const struct instance *at)
{
    const json_t *id = json_object_get(at->peer, "id");

    if (find(json_object_get(at->role, "candidates"), NULL, id) == NULL &&
        !(is_holder(at) && field_is_true(at->role, "running")) &&
        !(field_is_true(at->peer, "self") &&
          has(at->role, "here", "standby"))) {
        return "unknown";
    }
    if (has(at->role, "state", "stopped") || has(at->role, "state", "paused")) {
        return field_text(at->role, "state");
    }
    if (!is_holder(at)) {
        return "standby";
    }
    return field_is_true(at->role, "starting")  ? "starting"
           : field_is_true(at->role, "running") ? "running"
                                                : "waiting";
}

static const char *state_of(const struct instance *at)
{
    const char *state =
        at->report == NULL || has(at->report, "state", "unknown")
            ? state_in_role(at)
            : field_text(at->report, "state");
    bool is_unfit = find(json_object_get(at->role, "unfit"), "node",
                         json_object_get(at->peer, "id")) != NULL;

    return is_unfit && (strcmp(state, "standby") == 0 ||
                        strcmp(state, "waiting") == 0)
               ? "not fit"
               : state;
}

static json_t *state_cell(const struct instance *at, const char *state)
{
    if (field_is_true(at->report, "outdated")) {
        return json_pack("[s+, s]", state, ", outdated", "warn");
    }
    if (strcmp(state, "running") == 0 || strcmp(state, "standby") == 0) {
        return cell(state, "good");
    }
    return cell(state, strcmp(state, "failed") == 0 ? "bad" : "warn");
}

static json_t *last_worked(const struct instance *at, const char *name,
                           const char *state, time_t now)
{
    const json_t *worked = json_object_get(at->report, "last_worked");
    char time[SPAN_BYTES];

    if (!at->has_companion) {
        return json_string("");
    }
    if (strcmp(state, "running") == 0) {
        return json_string("now");
    }
    if (worked == NULL) {
        return json_string("unknown");
    }
    if (json_is_null(worked)) {
        return strcmp(state, "standby") == 0
                   ? json_sprintf("never (try marmot drill %s)", name)
                   : json_string("never");
    }
    return json_sprintf(
        "%s ago%s", span((double)now - json_number_value(worked), time),
        json_equal(json_object_get(at->report, "version"),
                   json_object_get(at->report, "last_worked_version"))
            ? ""
            : ", another version");
}

/* A witness or a replica is not expected to have the application. */
static void add_instance(json_t *list, const char *name,
                         const struct instance *at, time_t now)
{
    const char *state = state_of(at);
    bool takes_over = strcmp(state, "standby") == 0 &&
                      has(at->role, "state", "active") &&
                      field_is_true(at->peer, "connected");

    if (strcmp(state, "unknown") == 0 && (field_is_true(at->peer, "witness") ||
                                          has(at->peer, "role", "replica"))) {
        return;
    }
    if (strcmp(state, "unknown") == 0 &&
        json_object_get(at->role, "candidates") != NULL &&
        field_is_true(at->peer, "connected")) {
        state = "not reporting";
    }
    json_array_append_new(
        list, json_pack("{s:s, s:o, s:o, s:s?}", "name", name, "state",
                        state_cell(at, state), "last_worked",
                        last_worked(at, name, state, now), "takes_over",
                        takes_over ? field_text(at->role, "name") : NULL));
}

static const char *const lists[] = {"applications", "applications_elsewhere"};

static const json_t *application_of(const json_t *status, const char *database)
{
    const json_t *one;
    size_t i;

    for (size_t k = 0; k < sizeof lists / sizeof *lists; k++) {
        json_array_foreach(json_object_get(status, lists[k]), i, one)
        {
            if (has(one, "database", database)) {
                return one;
            }
        }
    }
    return NULL;
}

const char *host_rows_role_name(const json_t *status, const char *database)
{
    const json_t *application = application_of(status, database);

    return application != NULL ? field_text(application, "name") : database;
}

static json_t *applications_on(const json_t *status, const json_t *peer,
                               time_t now)
{
    const json_t *roles = json_object_get(status, "singletons"), *one;
    json_t *list = json_array();
    size_t i;

    for (size_t k = 0; k < sizeof lists / sizeof *lists; k++) {
        json_array_foreach(json_object_get(status, lists[k]), i, one)
        {
            struct instance at = {
                .peer = peer,
                .report = k == 0 && field_is_true(peer, "self")
                              ? one
                              : find(json_object_get(one, "others"), "node",
                                     json_object_get(peer, "id")),
                .role = find(roles, "name", json_object_get(one, "database")),
                .has_companion = true};

            add_instance(list, field_text(one, "name"), &at, now);
        }
    }
    json_array_foreach(roles, i, one)
    {
        if (application_of(status, field_text(one, "name")) == NULL) {
            add_instance(list, field_text(one, "name"),
                         &(struct instance){.peer = peer, .role = one}, now);
        }
    }
    return list;
}

json_t *host_rows(const json_t *status, time_t now)
{
    const json_t *peers = json_object_get(status, "peers"), *peer;
    json_t *rows = json_array();
    char name[NODE_LABEL_BYTES];
    size_t i;

    json_array_foreach(peers, i, peer)
    {
        json_int_t id = field_integer(peer, "id");

        node_cell(peers, (uint64_t)id, name);
        json_array_append_new(
            rows,
            json_pack("{s:I, s:s, s:s, s:s, s:o, s:o, s:o}", "node", id, "name",
                      name, "host",
                      name[strspn(name, "0123456789")] != '\0'
                          ? name
                          : field_text(peer, "address"),
                      "role",
                      field_is_true(peer, "witness") ? "witness"
                                                     : field_text(peer, "role"),
                      "link", link_cell(peer), "lag", lag_cell(status, peer),
                      "applications", applications_on(status, peer, now)));
    }
    return rows;
}
