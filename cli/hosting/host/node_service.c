/* Controls the selected node through systemctl, and observes it through its
 * control pane. The node's user is recorded in a drop-in of its unit.
 *
 * A node is current if it has a ready or empty copy of every database of the
 * cluster, and /health?age=0 shows no problem with replication. A wait polls
 * the node every 200 ms, and ends in the first of these cases:
 *
 * 1. The node is current.
 * 2. After 3 s, the cluster still waits for hosts, but for no more than the
 *    caller accepts.
 * 3. The node does not answer, and systemd reports that it has failed.
 * 4. The timeout passes. It starts again while the node fetches a database. */
#include "cli/hosting/host/node_service.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/status.h"
#include "cli/config.h"
#include "cli/hosting/host/peers.h"
#include "cli/hosting/host/settings.h"
#include "cli/internal.h"
#include "hosting/systemd/unit.h"
#include "pane/health_words.h"

#define STEP_US 200000u
#define PROGRESS_MS 3000u
/* The node gets this long to reach the hosts that are running. */
#define MEETING_MS 3000u
#define CATCH_UP_MS 10000u
#define MEASURING_MS 5000u

static unsigned timeout_s;
static struct host_node selected;

void node_service_select(const struct host_node *n)
{
    selected = *n;
}

const struct host_node *node_service_node(void)
{
    if (selected.name[0] == '\0') {
        (void)host_node_init(&selected, NULL);
    }
    return &selected;
}

void node_service_set_timeout(unsigned seconds)
{
    timeout_s = seconds;
}

bool node_service_has_systemd(void)
{
    return system_exists("/run/systemd/system");
}

char *node_service_settings(void)
{
    char *text = system_read_text(node_service_node()->config);

    if (text != NULL && settings_are_ours(text)) {
        return text;
    }
    system_fail(
        "this host was not set up with marmot init or marmot join. Run one of "
        "them first. The manual's page MANUAL-SETUP.md has the steps for a "
        "configuration that you maintain yourself");
    free(text);
    return NULL;
}

/* Derives a name that no node of this host has from the name of a unit. */
static void suggest_name(const char *unit, struct host_node *out)
{
    char name[HOST_NODE_NAME_MAX + 1];
    size_t len = 0;

    for (; len < HOST_NODE_NAME_MAX - 4 && strchr(".@", unit[len]) == NULL;
         len++) {
        int c = (unsigned char)unit[len];

        name[len] = isalnum(c) ? (char)tolower(c) : '-';
    }
    name[len] = '\0';
    if (!host_node_init(out, name) || !out->is_named) {
        len = (size_t)snprintf(name, sizeof name, "app");
    }
    for (unsigned i = 2;
         host_node_init(out, name) && system_exists(out->config); i++) {
        snprintf(name + len, sizeof name - len, "-%u", i);
    }
}

char *node_service_init_command(const char *unit, const char *user)
{
    char peers[PATH_MAX] = "HOST...", host[ADDRESS_MAX], *rest = peers,
         *command;
    struct host_node own;

    suggest_name(unit, &own);
    command = system_format("marmot init -name %s -user %s", own.name, user);
    (void)host_node_setting(node_service_node(), "peers", peers);
    for (const char *peer; (peer = strtok_r(rest, ", ", &rest)) != NULL;) {
        char *longer;

        peers_without_port(peer, host);
        longer = system_format("%s %s", command, host);
        free(command);
        command = longer;
    }
    return command;
}

/* ---- the unit ------------------------------------------------------------ */

static const char *user_drop_in(void)
{
    return kept_format("%s" HOST_NODE_USER_DROP_IN,
                       node_service_node()->drop_ins);
}

bool node_service_set_user(const struct account *user, const char *archive)
{
    return system_write(
        user_drop_in(),
        kept_format("# marmot init or marmot join wrote this file.\n"
                    "[Service]\nUser=%s\nGroup=%u\n%s",
                    user->name, (unsigned)user->gid,
                    archive != NULL
                        ? kept_format("ReadWritePaths=-%s\n", archive)
                        : ""));
}

bool node_service_user(struct account *out)
{
    const struct host_node *n = node_service_node();
    char name[PATH_MAX];

    if (host_node_user(n, name) && system_find_account(name, out)) {
        (void)host_node_group(n, &out->gid);
        return true;
    }
    return system_fail(
        "cannot find the node's user in %s" HOST_NODE_USER_DROP_IN
        ". Repeat marmot init or marmot join",
        n->drop_ins);
}

bool node_service_unset_user(void)
{
    return system_remove(user_drop_in()) &&
           system_remove(node_service_node()->drop_ins);
}

bool node_service_start(void)
{
    const char *name = node_service_node()->unit;
    const struct unit *u = system_reload_units(name) ? unit_read(name) : NULL;

    if (u != NULL && !unit_is_active(u)) {
        system_report("Starting", "start", name);
    }
    return u != NULL &&
           system_run(NULL, WORDS("systemctl", "start", "--no-block", name));
}

bool node_service_stop(void)
{
    if (!system_is_dry_run()) {
        const struct host_node *n = node_service_node();

        printf("Stopping the node%s%s.\n", n->is_named ? " " : "",
               n->is_named ? n->name : "");
    }
    return system_reload_units(node_service_node()->unit) &&
           system_run(NULL,
                      WORDS("systemctl", "stop", node_service_node()->unit));
}

void node_service_print_journal(const char *unit)
{
    char *lines = system_ask(NULL, WORDS("journalctl", "-q", "-n", "12", "-o",
                                         "cat", "--no-pager", "-u", unit));

    if (lines != NULL && lines[0] != '\0') {
        fprintf(stderr, "The last lines of journalctl -u %s:\n%s\n", unit,
                lines);
    }
    free(lines);
}

/* ---- asking the node ----------------------------------------------------- */

static json_t *ask(const char *path, bool any)
{
    static struct config config;
    struct call call = {.quiet = true, .timeout_s = 5};

    if (config_read(&config, node_service_node()->config) != 0) {
        return NULL;
    }
    call.pane = config.pane;
    call.config = &config;
    call.pinned = config.certificate[0] != '\0';
    call.ca = call.pinned ? config.certificate : NULL;
    return http_get(&call, path, any);
}

json_t *node_service_status(void)
{
    return ask("/status", true);
}

/* Returns the number of databases whose copy is in `state`. */
static size_t count_copies(const json_t *status, const char *state)
{
    const json_t *databases = json_object_get(status, "databases");
    size_t count = 0;
    char room[32];

    for (size_t i = 0; i < json_array_size(databases); i++) {
        const json_t *copy =
            json_object_get(json_array_get(databases, i), "copy");

        count += strcmp(show_text(copy, "state", room), state) == 0;
    }
    return count;
}

/* Only marmot connect ends this state, so no command waits for its end. */
static bool is_unconnected(const json_t *health)
{
    char room[32];

    return strcmp(show_text(health, "status", room), "not-connected") == 0;
}

static const json_t *own_entry(const json_t *status)
{
    const json_t *peer;
    size_t i;

    json_array_foreach(json_object_get(status, "peers"), i, peer)
    {
        if (field_is_true(peer, "self")) {
            return peer;
        }
    }
    return NULL;
}

static bool is_witness(const json_t *status)
{
    return field_is_true(own_entry(status), "witness");
}

static bool is_read_only(const json_t *status)
{
    const json_t *self = own_entry(status);
    char room[32];

    return strcmp(show_text(self, "role", room), "replica") == 0 &&
           json_is_false(json_object_get(self, "write_through"));
}

bool node_service_is_read_only(void)
{
    json_t *status = node_service_status();
    bool read_only = is_read_only(status);

    json_decref(status);
    return read_only;
}

static bool is_current(const json_t *status)
{
    size_t all = json_array_size(json_object_get(status, "databases"));
    json_t *health;
    bool current;

    if (status == NULL || json_object_get(status, "waiting") != NULL ||
        count_copies(status, "ready") + count_copies(status, "empty") < all ||
        (!is_witness(status) && show_number(json_object_get(status, "node"),
                                            "cluster_databases") > all)) {
        return false;
    }
    health = ask("/health?age=0", true);
    current = json_is_null(json_object_get(health, "why")) ||
              health_spares_replication(field_string(health, "status"));
    json_decref(health);
    return current;
}

/* If systemd does not answer, the wait continues. */
static bool has_failed(void)
{
    const struct unit *u = unit_read(node_service_node()->unit);

    return u != NULL && (strcmp(u->sub, "failed") == 0 ||
                         strcmp(u->sub, "auto-restart") == 0);
}

static const json_t *missing_hosts(const json_t *status)
{
    return json_object_get(json_object_get(status, "waiting"), "missing");
}

static void explain_missing(const json_t *status)
{
    const json_t *missing = missing_hosts(status);

    for (size_t i = 0; i < json_array_size(missing); i++) {
        const char *host = json_string_value(json_array_get(missing, i));

        if (host != NULL) {
            peers_explain_silence(host);
        }
    }
}

static const char *reason_of(const json_t *status)
{
    const char *why = field_string(json_object_get(status, "health"), "why");

    return status == NULL                  ? "it does not answer yet"
           : why != NULL && why[0] != '\0' ? why
                                           : "it is catching up";
}

struct waiting {
    unsigned missing_max;
    uint64_t began_ms, deadline_ms, progress_ms;
};

/* Returns true if the wait has ended, with its result in *result. */
static bool judge(struct waiting *w, const json_t *status,
                  enum node_wait *result)
{
    size_t missing = json_array_size(missing_hosts(status));
    uint64_t now = clock_ms();

    *result = NODE_WAIT_FAILED;
    if (count_copies(status, "fetching") > 0) {
        w->deadline_ms = now + timeout_s * UINT64_C(1000);
    }
    if (is_current(status)) {
        *result = NODE_WAIT_CURRENT;
    } else if (missing > 0 && missing <= w->missing_max &&
               now - w->began_ms >= MEETING_MS) {
        explain_missing(status);
        *result = NODE_WAIT_FOR_HOSTS;
    } else if (status == NULL && has_failed()) {
        node_service_print_journal(node_service_node()->unit);
        system_fail("the node does not start. Fix the cause above");
    } else if (now >= w->deadline_ms) {
        explain_missing(status);
        system_fail("the node is not healthy after %u s: %s. See marmot status",
                    timeout_s, reason_of(status));
    } else {
        if (now >= w->progress_ms) {
            printf("Waiting for the node: %s\n", reason_of(status));
            w->progress_ms = now + PROGRESS_MS;
        }
        return false;
    }
    return true;
}

enum node_wait node_service_wait(unsigned missing_max)
{
    uint64_t now = clock_ms();
    struct waiting w = {.missing_max = missing_max,
                        .began_ms = now,
                        .deadline_ms = now + timeout_s * UINT64_C(1000),
                        .progress_ms = now + MEETING_MS + 1000};
    enum node_wait result = NODE_WAIT_CURRENT;

    for (bool ended = system_is_dry_run(); !ended;) {
        json_t *status = node_service_status();

        ended = judge(&w, status, &result);
        json_decref(status);
        if (!ended) {
            usleep(STEP_US);
        }
    }
    return result;
}

bool node_service_wait_current(void)
{
    return node_service_wait(0) == NODE_WAIT_CURRENT;
}

void node_service_try_to_catch_up(void)
{
    uint64_t end_ms = clock_ms() + CATCH_UP_MS;

    for (bool ended = system_is_dry_run(); !ended; usleep(STEP_US)) {
        json_t *status = node_service_status();
        bool current = is_current(status);

        ended = current || status == NULL || clock_ms() >= end_ms;
        if (ended && !current) {
            printf(
                "Warning: the node cannot confirm that its files have the "
                "newest commits (%s). Other hosts may have more rows.\n",
                reason_of(status));
        }
        json_decref(status);
    }
}

void node_service_print_summary(void)
{
    json_t *status = system_is_dry_run() ? NULL : node_service_status();
    const json_t *peers = json_object_get(status, "peers");
    uint64_t may_lose =
        show_number(json_object_get(status, "overview"), "may_lose");
    size_t voters = 0;
    char room[32];

    for (size_t i = 0; i < json_array_size(peers); i++) {
        voters += strcmp(show_text(json_array_get(peers, i), "role", room),
                         "voter") == 0;
    }
    if (status != NULL) {
        printf("This host is a %s. ",
               is_witness(status)
                   ? "witness"
                   : show_text(json_object_get(status, "node"), "role", room));
        printf(
            "The cluster has %zu voter%s, and %" PRIu64 " host%s may fail.\n",
            voters, voters == 1 ? "" : "s", may_lose, may_lose == 1 ? "" : "s");
    }
    if (is_read_only(status)) {
        puts("Programs here can read the databases, but not write them.");
    }
    if (is_unconnected(json_object_get(status, "health"))) {
        printf("Warning: %s.\n", reason_of(status));
    }
    json_decref(status);
}

/* Returns true if all round trips are known, and too short to matter. */
static bool are_peers_near(const json_t *status)
{
    const json_t *peer;
    size_t i;

    json_array_foreach(json_object_get(status, "peers"), i, peer)
    {
        const json_t *seconds = json_object_get(peer, "round_trip_seconds");

        if (peer != own_entry(status) && field_is_true(peer, "connected") &&
            (!json_is_number(seconds) ||
             json_number_value(seconds) * 1e6 >= NEAR_ROUND_TRIP_US)) {
            return false;
        }
    }
    return true;
}

/* Returns true if the status has the condition. */
static bool print_distance(const json_t *status)
{
    const json_t *health = json_object_get(status, "health"), *one;
    char room[32];
    size_t i;

    json_array_foreach(json_object_get(health, "conditions"), i, one)
    {
        if (strcmp(show_text(one, "name", room), "distant-host") == 0) {
            printf("Note: %s.\n", show_text(one, "text", room));
            return true;
        }
    }
    return false;
}

/* The node reports a distance only after several measurements. */
void node_service_print_distance(void)
{
    uint64_t end_ms = clock_ms() + MEASURING_MS;

    for (bool ended = system_is_dry_run(); !ended;) {
        json_t *status = node_service_status();

        ended = print_distance(status) || is_read_only(status) ||
                is_witness(status) || are_peers_near(status) ||
                clock_ms() >= end_ms;
        json_decref(status);
        if (!ended) {
            usleep(STEP_US);
        }
    }
}
