/* marmot switchover and retire, and the singleton role in other commands.
 *
 * A singleton is an application that runs on one host at a time. That host
 * holds the role, and the others are standbys. The role's generation increases
 * whenever a host takes it. A switchover polls the node's /health throughout:
 *
 * 1. Repeat the request until the role shows it. The request names the current
 *    generation, so it cannot move the role twice.
 * 2. Wait for a new generation. If the request disappears first, no standby has
 *    accepted the role, and the command fails.
 * 3. Check that the intended host has the role, and wait until the program has
 *    run there for 5 s.
 *
 * Retiring removes the singleton from a database. The command repeats that
 * request until the node reports that it is done. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "base/limits.h"
#include "base/local_files.h"
#include "cli/hosting/companion/companion.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/scratch.h"
#include "wire/ids.h"

#define POLL_MS 100
#define REQUEST_AGAIN_MS 500u
/* The old instance may need all of -timeout to stop, and then its lease may
 * have to expire. */
#define TAKEOVER_MS 15000u
/* A switchover has succeeded when the program has run for this long. */
#define RUNNING_MS 5000u
#define START_MS 15000u
#define RETIRE_MS 5000u

uint64_t singleton_handover_ms(const struct call *c)
{
    return c->timeout_s * 1000ull + TAKEOVER_MS;
}

bool singleton_post_until_done(const struct call *c, const char *path,
                               uint64_t wait_ms)
{
    uint64_t until_ms = clock_ms() + wait_ms;

    for (;;) {
        json_t *answer = http_post(c, path);
        bool done = field_is_true(answer, "done");

        json_decref(answer);
        if (done || interrupt_is_pending() || clock_ms() >= until_ms) {
            return done;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
}

static json_t *get_health(const struct call *c, const char *name)
{
    char path[DB_NAME_MAX + 32];

    snprintf(path, sizeof path, "/health?singleton=%s", name);
    return http_get(c, path, true);
}

/* Returns NULL unless the node has a path for the database. */
static json_t *get_hosted(const struct call *c, const char *name)
{
    json_t *health = get_health(c, name);

    if (json_is_null(json_object_get(health, "path"))) {
        json_decref(health);
        return NULL;
    }
    return health;
}

/* The node may start after the supervisor, so this function waits for it. */
int singleton_path(const struct call *c, char *out, size_t size)
{
    const char *db = call_value(c, "singleton"), *path;
    struct call call = *c;
    json_t *health;

    if (strchr(db, '/') != NULL) {
        snprintf(out, size, "%s", db);
        return 0;
    }
    if (!db_name_valid(db)) {
        cli_fail(
            "-singleton %s: give the name of a database, or a path with "
            "a slash",
            db);
        return 2;
    }
    while ((health = get_hosted(&call, db)) == NULL) {
        if (!call.quiet) {
            cli_fail(
                "singleton %s: waiting for the node to host it. For a "
                "database that does not exist yet, give its path instead",
                db);
        }
        call.quiet = true;
        (void)poll(NULL, 0, 2 * POLL_MS);
    }
    path = field_string(health, "path");
    snprintf(out, size, "%s", path != NULL ? path : "");
    json_decref(health);
    return out[0] != '\0'
               ? 0
               : cli_fail("the node at %s has reported no path", c->pane);
}

bool singleton_runs_on(const struct call *c, uint64_t node)
{
    json_t *status = http_get(c, "/status?limit=0", false), *role;
    bool runs = false;
    char name[32], label[NODE_LABEL_BYTES];
    size_t i;

    json_array_foreach(json_object_get(status, "singletons"), i, role)
    {
        if (show_number(role, "node") != node) {
            continue;
        }
        runs = true;
        if (show_number(role, "standbys") == 0) {
            fprintf(
                stderr,
                "warning: singleton %s runs on %s, and no standby is known\n",
                show_text(role, "name", name), node_label(c, node, label));
        }
    }
    json_decref(status);
    return runs;
}

struct role {
    uint64_t node, generation;
    bool requested, moving, maintenance;
    bool stopped;  /* The program is known not to run on a fit host. */
    bool starting; /* It does not listen on the port of -forward yet. */
    char local_files[TEXT_MAX]; /* Only the former holder has these files. */
    char unfit[TEXT_MAX]; /* This has a line for each host that is not fit. */
};

static void list_unfit(const struct call *c, const json_t *role, char *out,
                       size_t size)
{
    const json_t *host;
    char room[32], label[NODE_LABEL_BYTES];
    size_t i;

    json_array_foreach(json_object_get(role, "unfit"), i, host)
    {
        size_t used = strlen(out);

        snprintf(out + used, size - used, "\n%s is not fit: %s",
                 node_label(c, show_number(host, "node"), label),
                 show_text(host, "why", room));
    }
}

static int get_role(const struct call *c, struct role *out)
{
    json_t *health = get_health(c, c->argv[0]);
    const json_t *role = json_object_get(health, "singleton");
    char room[32];
    const char *files = field_string(health, "local_files");
    const char *state = show_text(role, "state", room);
    int rv = health == NULL ? 1 : 0;

    *out = (struct role){
        .node = show_number(role, "node"),
        .generation = show_number(role, "generation"),
        .requested = strcmp(state, "requested") == 0,
        .moving = strcmp(state, "leaving") == 0 || strcmp(state, "vacant") == 0,
        .maintenance = strcmp(state, "stopped") == 0,
        .starting = field_is_true(role, "starting"),
        .stopped = json_is_false(json_object_get(role, "running"))};
    snprintf(out->local_files, sizeof out->local_files, "%s",
             files != NULL ? files : "");
    list_unfit(c, role, out->unfit, sizeof out->unfit);
    json_decref(health);
    return rv;
}

/* With `generation`, a repeated request cannot move the role a second time. */
static int request(const struct call *c, uint64_t to, uint64_t generation)
{
    char path[DB_NAME_MAX + 96];
    int len = snprintf(path, sizeof path, "/switchover/%s?", c->argv[0]);
    json_t *answer;

    if (to != 0) {
        len += snprintf(path + len, sizeof path - (size_t)len,
                        "to=%" PRIu64 "&", to);
    }
    if (generation != 0) {
        snprintf(path + len, sizeof path - (size_t)len, "generation=%" PRIu64,
                 generation);
    }
    answer = http_post(c, path);
    json_decref(answer);
    return answer == NULL;
}

/* Waits until another generation has the role, and stores that in *role. */
static int move_role(const struct call *c, uint64_t to, struct role *role)
{
    uint64_t until_ms = clock_ms() + singleton_handover_ms(c);
    uint64_t generation = role->generation, sent_ms = 0;
    char label[NODE_LABEL_BYTES];
    bool requested = false;

    do {
        if (!role->requested && !role->moving && requested) {
            return cli_fail(
                "%s stays on %s, because no standby accepted "
                "the role. Check that marmot run -singleton runs on the "
                "target host, and that the host is fit%s",
                c->argv[0], node_label(c, role->node, label), role->unfit);
        }
        requested = requested || role->requested;
        if (!requested && clock_ms() - sent_ms >= REQUEST_AGAIN_MS) {
            sent_ms = clock_ms();
            if (request(c, to, generation) != 0) {
                return 1;
            }
        }
        (void)poll(NULL, 0, POLL_MS);
        if (get_role(c, role) != 0) {
            return 1;
        }
    } while (role->generation == generation && clock_ms() < until_ms);
    return role->generation != generation
               ? 0
               : cli_fail("the role of %s has not moved yet. See marmot status",
                          c->argv[0]);
}

static int fail_to_start(const struct call *c, const struct role *role,
                         const struct role *now)
{
    char label[NODE_LABEL_BYTES];

    node_label(c, role->node, label);
    if (now->starting && now->generation == role->generation) {
        return cli_fail(
            "%s got the role of %s, but the program is not listening there "
            "yet. See marmot status. If it needs more time, raise -timeout%s",
            label, c->argv[0], now->unfit);
    }
    return cli_fail(
        "%s got the role of %s, but the program is not running there. See "
        "marmot status, and the program's log on that host%s",
        label, c->argv[0], now->unfit);
}

/* Returns 0 if the holder in *role runs the program and keeps the role. Updates
 * role->local_files. */
static int await_program(const struct call *c, struct role *role)
{
    uint64_t began_ms = clock_ms(), stopped_ms = began_ms;
    bool is_late = false;
    struct role now;

    do {
        (void)poll(NULL, 0, POLL_MS);
        if (get_role(c, &now) != 0) {
            return 1;
        }
        if (now.generation != role->generation || now.node != role->node) {
            break;
        }
        memcpy(role->local_files, now.local_files, sizeof now.local_files);
        if (now.stopped || now.starting) {
            stopped_ms = clock_ms();
            is_late = stopped_ms - began_ms >=
                      (now.starting ? singleton_handover_ms(c) : START_MS);
        } else if (clock_ms() - stopped_ms >= RUNNING_MS) {
            return 0;
        }
    } while (!is_late);
    return fail_to_start(c, role, &now);
}

static void warn_of_failed_mirrors(const struct call *c)
{
    json_t *health = http_get(c, "/health", true);
    const json_t *conditions = json_object_get(health, "conditions");
    char room[32];

    for (size_t i = 0; i < json_array_size(conditions); i++) {
        const json_t *one = json_array_get(conditions, i);
        const json_t *messages = json_object_get(one, "messages");
        bool of_files = strncmp(show_text(one, "name", room), "files-", 6) == 0;

        for (size_t k = 0; of_files && k < json_array_size(messages); k++) {
            fprintf(stderr, "warning: %s\n",
                    json_string_value(json_array_get(messages, k)));
        }
    }
    json_decref(health);
}

static int switch_over(const struct call *c)
{
    struct role role;
    struct named_node target = {.id = 0};
    uint64_t to, from;
    int status;

    if (c->argc == 2 && (status = node_find(c, c->argv[1], &target)) != 0) {
        return status;
    }
    to = target.id;
    if (get_role(c, &role) != 0) {
        return 1;
    }
    from = role.node;
    if (role.maintenance) {
        return cli_fail(
            "%1$s is stopped for maintenance. Run marmot resume %1$s first",
            c->argv[0]);
    }
    if (from == 0) {
        return cli_fail(
            "%s has no active instance. Use a singleton's name from marmot "
            "status, and check that its service is running",
            c->argv[0]);
    }
    if (from != to && move_role(c, to, &role) != 0) {
        return 1;
    }
    if (role.node == 0 || (to != 0 ? role.node != to : role.node == from)) {
        return cli_fail(
            "%s was stopped on %s, but the standby did not get or did not keep "
            "the role. A restore "
            "may have intervened. See marmot status",
            c->argv[0], node_label(c, from, target.label));
    }
    status = await_program(c, &role);
    warn_of_failed_mirrors(c);
    if (!c->json && from != role.node &&
        strcmp(role.local_files, LOCAL_FILES_UNKNOWN) == 0) {
        fprintf(stderr,
                "warning: could not tell in time whether %s has files that "
                "other hosts do not get\n",
                node_label(c, from, target.label));
    } else if (!c->json && from != role.node && role.local_files[0] != '\0') {
        fprintf(stderr,
                "warning: %s has files that other hosts do not get: "
                "%s. " LOCAL_FILES_REMEDY "\n",
                node_label(c, from, target.label), role.local_files);
    }
    if (status != 0) {
        return status;
    }
    if (c->json) {
        printf("{\"database\": \"%s\", \"from\": %" PRIu64 ", \"to\": %" PRIu64
               ", \"generation\": %" PRIu64 "}\n",
               c->argv[0], from, role.node, role.generation);
    } else {
        printf("%s: %s has the role, generation %" PRIu64 "\n", c->argv[0],
               node_label(c, role.node, target.label), role.generation);
    }
    return 0;
}

static int retire(const struct call *c)
{
    char path[DB_NAME_MAX + 16];
    struct call quiet = *c;
    json_t *answer;

    snprintf(path, sizeof path, "/retire/%s", c->argv[0]);
    answer = http_post(c, path);
    if (answer == NULL) {
        return 1;
    }
    json_decref(answer);
    quiet.quiet = true;
    if (!singleton_post_until_done(&quiet, path, RETIRE_MS)) {
        return cli_fail(
            "the singleton of %s has not been retired yet. See marmot status",
            c->argv[0]);
    }
    printf(
        c->json ? "{\"retired\": \"%s\"}\n" : "%s no longer has a singleton\n",
        c->argv[0]);
    return 0;
}

/* Runs `command` with the role's database in place of an application's name. */
static int run_on_role(const struct call *c,
                       int (*command)(const struct call *c))
{
    char *argv[] = {application_find_role(c, c->argv[0]),
                    c->argc > 1 ? c->argv[1] : NULL};
    struct call call = *c;
    int status;

    call.argv = argv;
    status = argv[0] != NULL ? command(&call) : 1;
    free(argv[0]);
    return status;
}

int switchover_command(const struct call *c)
{
    if (c->argc < 1 || c->argc > 2 || !db_name_valid(c->argv[0])) {
        cli_fail("usage: marmot switchover DB [NODE]");
        return 2;
    }
    return run_on_role(c, switch_over);
}

int retire_command(const struct call *c)
{
    if (c->argc != 1 || !db_name_valid(c->argv[0])) {
        cli_fail("usage: marmot retire DB");
        return 2;
    }
    return run_on_role(c, retire);
}
