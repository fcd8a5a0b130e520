/* The part of marmot drill that talks to the node. Every wait polls /drill each
 * 100 ms. The last answer is the view: the holder of the role, and the state
 * that each host's companion reports. The request carries the drill's token,
 * which asks every companion for an inspection.
 *
 * A move to a host has two phases:
 *
 * 1. Repeat a switchover request until that host has the role.
 * 2. Wait until the application is confirmed there, which means that it has
 *    worked for several seconds (hosting/companion/inspection.h). The move
 *    fails if the role goes elsewhere, the application has failed for 8 s, or
 *    -timeout passes.
 *
 * A trial is a move to a host under test, as opposed to a move back. The pause
 * of a move lasts from when the old host was last seen with the role until the
 * application runs on the new one. */
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "cli/hosting/companion/drill.h"

#define POLL_MS 100
#define REQUEST_AGAIN_MS 500u
#define PROGRESS_MS 5000u
/* The token of an earlier drill expires within this time. */
#define BEGIN_MS 6000u
/* A standby may be unfit for a moment, as while it copies a file. */
#define ACCEPT_MS 12000u
/* The old instance may take this long to stop, in addition to -timeout. */
#define STOP_MS 45000u
/* The application is confirmed this long after it has begun to work. */
#define CONFIRM_MS 8000u
/* A unit gets this long to recover from a failure, as in marmot connect. */
#define FAILURE_MS 8000u

volatile sig_atomic_t drill_is_interrupted;

void drill_say(const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
}

void drill_conclude(struct drill_host *h, enum drill_outcome outcome,
                    const char *format, ...)
{
    va_list arguments;

    h->outcome = outcome;
    va_start(arguments, format);
    vsnprintf(h->why, sizeof h->why, format, arguments);
    va_end(arguments);
}

/* ---- the view ------------------------------------------------------------ */

static const json_t *value_of(const struct drill *d, const struct drill_host *h,
                              const char *key)
{
    const json_t *hosts = json_object_get(d->view, "hosts");

    for (size_t i = 0; i < json_array_size(hosts); i++) {
        if (show_number(json_array_get(hosts, i), "node") == h->node) {
            return json_object_get(json_array_get(hosts, i), key);
        }
    }
    return NULL;
}

const char *drill_text(const struct drill *d, const struct drill_host *h,
                       const char *key)
{
    const char *text = json_string_value(value_of(d, h, key));

    return text != NULL ? text : "";
}

bool drill_flag(const struct drill *d, const struct drill_host *h,
                const char *key)
{
    return json_is_true(value_of(d, h, key));
}

void drill_pass(const struct drill *d, struct drill_host *h)
{
    h->uses_database |= drill_flag(d, h, "uses_database");
    drill_conclude(
        h, DRILL_WORKS, "%s",
        h->uses_database
            ? ""
            : "could not tell whether it uses the replicated database");
}

static bool has_state(const struct drill *d, const struct drill_host *h,
                      enum application_state state)
{
    return strcmp(drill_text(d, h, "state"), application_state_name(state)) ==
           0;
}

static const json_t *role_of(const struct drill *d)
{
    return json_object_get(d->view, "singleton");
}

static bool role_is(const struct drill *d, const char *state)
{
    char room[32];

    return strcmp(show_text(role_of(d), "state", room), state) == 0;
}

uint64_t drill_holder(const struct drill *d)
{
    return role_is(d, "active") || role_is(d, "requested")
               ? show_number(role_of(d), "node")
               : 0;
}

/* A node that restarts gives no answer for a moment. The view is then empty. */
static bool refresh(struct drill *d, bool is_quiet)
{
    char path[DB_NAME_MAX + 64];
    struct call call = *d->call;

    call.quiet = is_quiet;
    snprintf(path, sizeof path, "/drill/%s?token=%" PRIu64, d->role, d->token);
    json_decref(d->view);
    (void)poll(NULL, 0, POLL_MS);
    d->view = http_post(&call, path);
    return d->view != NULL;
}

static int compare_labels(const void *a, const void *b)
{
    return strverscmp(((const struct drill_host *)a)->label,
                      ((const struct drill_host *)b)->label);
}

bool drill_begin(struct drill *d)
{
    uint64_t end_ms = clock_ms() + BEGIN_MS;
    const json_t *hosts;
    char room[32];

    while (!refresh(d, true) && clock_ms() < end_ms) {
    }
    if (d->view == NULL && !refresh(d, false)) {
        return false;
    }
    hosts = json_object_get(d->view, "hosts");
    for (; d->count < json_array_size(hosts) && d->count < NODES_MAX;
         d->count++) {
        const json_t *one = json_array_get(hosts, d->count);
        struct drill_host *h = &d->hosts[d->count];

        h->node = show_number(one, "node");
        h->pause_ms = -1;
        snprintf(h->label, sizeof h->label, "%s",
                 show_text(one, "label", room));
    }
    qsort(d->hosts, d->count, sizeof *d->hosts, compare_labels);
    return true;
}

/* Only a companion that has a history understands the request. */
static const struct drill_host *find_uninspected(const struct drill *d)
{
    for (const struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (d->view == NULL || (value_of(d, h, "last_worked") != NULL &&
                                !drill_flag(d, h, "inspected"))) {
            return h;
        }
    }
    return NULL;
}

void drill_inspect(struct drill *d)
{
    uint64_t progress_ms = clock_ms() + PROGRESS_MS;
    uint64_t end_ms = clock_ms() + singleton_handover_ms(d->call);
    const struct drill_host *late;

    do {
        (void)refresh(d, true);
        late = find_uninspected(d);
        if (late != NULL && clock_ms() >= progress_ms) {
            drill_say("Still checking %s.", late->label);
            progress_ms += PROGRESS_MS;
        }
    } while (late != NULL && clock_ms() < end_ms && !drill_is_interrupted);
}

bool drill_confirm(struct drill *d, struct drill_host *h)
{
    uint64_t end_ms = clock_ms() + singleton_handover_ms(d->call);

    while (!drill_flag(d, h, "confirmed") && clock_ms() < end_ms &&
           !drill_is_interrupted &&
           (d->view == NULL || has_state(d, h, APPLICATION_RUNNING) ||
            has_state(d, h, APPLICATION_STARTING))) {
        (void)refresh(d, true);
    }
    return drill_flag(d, h, "confirmed");
}

/* ---- a move -------------------------------------------------------------- */

struct move {
    struct drill_host *host;
    bool is_trial;
    uint64_t began_ms, requested_ms, progress_ms;
    uint64_t served_ms;  /* The former host was last seen to serve then. */
    uint64_t arrived_ms; /* The host got the role then; or 0. */
    uint64_t failed_ms;  /* The application has been failing there this long. */
    bool has_left;       /* The former host has begun to stop. */
};

/* With the generation, a late request cannot move the role a second time. */
static void request(const struct drill *d, struct move *m)
{
    char path[DB_NAME_MAX + 96];
    struct call call = *d->call;

    call.quiet = true;
    snprintf(path, sizeof path,
             "/switchover/%s?to=%" PRIu64 "&generation=%" PRIu64, d->role,
             m->host->node, show_number(role_of(d), "generation"));
    json_decref(http_post(&call, path));
    m->requested_ms = clock_ms();
}

/* Returns false if the role will not arrive. */
static bool await_role(const struct drill *d, struct move *m, uint64_t now_ms)
{
    const char *unfit = drill_text(d, m->host, "unfit");
    bool stays = drill_holder(d) != 0;

    m->has_left |= !stays && d->view != NULL;
    m->served_ms = stays && !m->has_left ? now_ms : m->served_ms;
    if (role_is(d, "active") && now_ms - m->requested_ms >= REQUEST_AGAIN_MS) {
        request(d, m);
    }
    if (now_ms - m->began_ms <
            (stays && m->is_trial ? ACCEPT_MS
                                  : singleton_handover_ms(d->call) + STOP_MS) &&
        !role_is(d, "stopped")) {
        return true;
    }
    drill_conclude(m->host, DRILL_FAILED, "it has not taken the role%s%s",
                   unfit[0] != '\0' ? ": " : "", unfit);
    return false;
}

bool drill_is_starting(const struct drill *d, const struct drill_host *h)
{
    return drill_holder(d) == h->node && has_state(d, h, APPLICATION_STARTING);
}

/* Returns false if the application has failed on the host. -timeout does not
 * limit a start on a host that has worked, because another move would only
 * begin that start again. The companion's -grace limits it. */
static bool await_application(const struct drill *d, struct move *m,
                              uint64_t now_ms)
{
    struct drill_host *h = m->host;
    const char *problem = drill_text(d, h, "problem");
    bool is_late;

    if (!m->is_trial && !drill_is_interrupted && drill_is_starting(d, h)) {
        m->arrived_ms = now_ms;
    }
    is_late = now_ms - m->arrived_ms >=
              d->call->timeout_s * UINT64_C(1000) +
                  (has_state(d, h, APPLICATION_RUNNING) ? CONFIRM_MS : 0);
    if (problem[0] != '\0') {
        snprintf(h->why, sizeof h->why, "%s", problem);
    }
    if (h->pause_ms < 0 && m->has_left &&
        has_state(d, h, APPLICATION_RUNNING) &&
        field_is_true(role_of(d), "running")) {
        h->pause_ms = (int64_t)(now_ms - m->served_ms);
    }
    if (has_state(d, h, APPLICATION_FAILED) ||
        has_state(d, h, APPLICATION_IMPAIRED) ||
        (m->is_trial && has_state(d, h, APPLICATION_RUNNING) &&
         problem[0] != '\0')) {
        m->failed_ms += POLL_MS;
    }
    if (!is_late && m->failed_ms < FAILURE_MS &&
        (drill_holder(d) == h->node || drill_holder(d) == 0)) {
        return true;
    }
    if (is_late && m->failed_ms == 0) {
        char last[sizeof h->why];

        memcpy(last, h->why, sizeof last);
        drill_conclude(h, DRILL_FAILED,
                       "it did not work within -timeout, %u s, which you can "
                       "raise%s%.400s",
                       d->call->timeout_s, last[0] != '\0' ? ": " : "", last);
    } else if (h->why[0] == '\0') {
        drill_conclude(h, DRILL_FAILED, "it has not kept the role");
    }
    h->outcome = DRILL_FAILED;
    h->wants_log = true;
    return false;
}

bool drill_move(struct drill *d, struct drill_host *h, bool is_trial)
{
    struct move m = {.host = h, .is_trial = is_trial, .began_ms = clock_ms()};
    bool goes_on = true;

    m.served_ms = m.began_ms;
    m.progress_ms = m.began_ms + 2 * (uint64_t)PROGRESS_MS;
    h->pause_ms = -1;
    h->why[0] = '\0';
    while (goes_on && !(is_trial && drill_is_interrupted)) {
        uint64_t now_ms;
        bool is_there;

        (void)refresh(d, true);
        now_ms = clock_ms();
        is_there = role_is(d, "active") && drill_holder(d) == h->node;
        if (is_there && drill_flag(d, h, "confirmed")) {
            drill_pass(d, h);
            return true;
        }
        if (is_there && m.arrived_ms == 0) {
            m.arrived_ms = now_ms;
            m.has_left |= m.requested_ms != 0;
        }
        goes_on = m.arrived_ms != 0 ? await_application(d, &m, now_ms)
                                    : await_role(d, &m, now_ms);
        if (goes_on && now_ms >= m.progress_ms) {
            drill_say("Still waiting for %s.", h->label);
            m.progress_ms += PROGRESS_MS;
        }
    }
    h->pause_ms = -1;
    if (goes_on) {
        drill_conclude(h, DRILL_SKIPPED, "the drill was interrupted");
        /* The last request may not have taken effect yet. */
        (void)poll(NULL, 0, REQUEST_AGAIN_MS);
    }
    return false;
}
