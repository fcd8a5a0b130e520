/* marmot stop and resume, and the applications in other commands. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/application_files.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/limits.h"
#include "base/out_of_memory.h"
#include "cli/hosting/companion/companion.h"
#include "cli/node_name.h"
#include "cli/scratch.h"
#include "cli/status_health.h"
#include "cli/status_hosts.h"
#include "wire/ids.h"

#define POLL_MS 200
#define CHANGE_MS 10000u
/* A program that cannot start usually fails within this time. */
#define SETTLE_MS 3000u

static const json_t *find_in(const json_t *status, const char *list,
                             const char *key, const char *value)
{
    const json_t *one;
    size_t i;

    json_array_foreach(json_object_get(status, list), i, one)
    {
        if (strcmp(field_text(one, key), value) == 0) {
            return one;
        }
    }
    return NULL;
}

static const json_t *find_application(const json_t *status, const char *name)
{
    const json_t *own = find_in(status, "applications", "name", name);

    return own != NULL
               ? own
               : find_in(status, "applications_elsewhere", "name", name);
}

/* If a singleton and an application have this name, the singleton is meant. */
char *application_find_role(const struct call *c, const char *name)
{
    json_t *status = http_get(c, "/status?limit=0", false);
    const json_t *application = find_application(status, name);
    const char *role = application != NULL && find_in(status, "singletons",
                                                      "name", name) == NULL
                           ? field_text(application, "database")
                           : name;
    char *copy = NULL;

    if (status != NULL && role[0] == '\0') {
        cli_fail(
            "the companion of %1$s does not report to this node. See systemctl "
            "status " COMPANION_PREFIX "%1$s, or use another host",
            name);
    } else if (status != NULL) {
        copy = memcpy(must_alloc(strlen(role) + 1), role, strlen(role));
    }
    json_decref(status);
    return copy;
}

int application_take_argument(const struct call *c, char **role)
{
    if (!db_name_valid(c->argv[0])) {
        cli_fail("%s is not the name of an application. See marmot status",
                 c->argv[0]);
        return 2;
    }
    *role = application_find_role(c, c->argv[0]);
    return *role == NULL;
}

/* ---- waiting ------------------------------------------------------------- */

static bool is_state(const json_t *host, enum application_state state)
{
    return strcmp(field_text(host, "state"), application_state_name(state)) ==
           0;
}

/* A host that does not report is left to the caller. */
static bool has_reached(const json_t *host, bool stop)
{
    return is_state(host, APPLICATION_UNKNOWN) ||
           (stop ? is_state(host, APPLICATION_STOPPED)
                 : is_state(host, APPLICATION_RUNNING) ||
                       is_state(host, APPLICATION_STANDBY));
}

static bool is_complete(const json_t *status, const char *role, bool stop)
{
    const json_t *application =
        find_in(status, "applications", "database", role);
    const json_t *singleton = find_in(status, "singletons", "name", role),
                 *host;
    bool complete = status != NULL &&
                    (application == NULL || has_reached(application, stop));
    size_t i;

    json_array_foreach(json_object_get(application, "others"), i, host)
    {
        complete = complete && has_reached(host, stop);
    }
    if (singleton == NULL) {
        return complete;
    }
    return complete &&
           (stop ? strcmp(field_text(singleton, "state"), "stopped") == 0 ||
                       strcmp(field_text(singleton, "state"), "paused") == 0
                 : field_is_true(singleton, "running"));
}

/* Returns the last document of /status, and sets *complete. */
static json_t *await_hosts(const struct call *c, const char *role, bool stop,
                           bool *complete)
{
    uint64_t until_ms = clock_ms() + singleton_handover_ms(c);
    uint64_t incomplete_ms = clock_ms();
    json_t *status = NULL;

    do {
        json_decref(status);
        (void)poll(NULL, 0, POLL_MS);
        status = http_get(c, "/status?limit=0", false);
        if (!is_complete(status, role, stop)) {
            incomplete_ms = clock_ms();
        }
        *complete = clock_ms() - incomplete_ms >= (stop ? POLL_MS : SETTLE_MS);
    } while (!*complete && status != NULL && clock_ms() < until_ms);
    return status;
}

/* The role proves that a singleton has stopped, but not the other units. */
static void warn_of_silent_hosts(const json_t *application, const char *name)
{
    const json_t *host;
    size_t i;

    json_array_foreach(json_object_get(application, "others"), i, host)
    {
        if (is_state(host, APPLICATION_UNKNOWN)) {
            fprintf(stderr,
                    "warning: no companion of %s reports from %s. If that host "
                    "has one, it follows when it reaches the cluster\n",
                    name, field_text(host, "label"));
        }
    }
}

static int report(const struct call *c, const char *role, bool stop)
{
    const char *name = c->argv[0];
    bool complete;
    json_t *status = await_hosts(c, role, stop, &complete);

    warn_of_silent_hosts(find_in(status, "applications", "database", role),
                         name);
    if (!complete && !c->json) {
        status_print_hosts(status, false);
        status_print_volume_advice(status);
        fflush(stdout);
    }
    json_decref(status);
    if (!complete) {
        return cli_fail(stop ? "%s is still stopping. See marmot status, or "
                               "repeat the command"
                             : "%s is resumed, but does not run everywhere "
                               "yet. See marmot status",
                        name);
    }
    if (c->json) {
        printf("{\"%s\": \"%s\"}\n", stop ? "stopped" : "resumed", name);
    } else if (stop) {
        printf("%1$s is stopped. To start it again, run: marmot resume %1$s\n",
               name);
    } else {
        printf("%s is running\n", name);
    }
    return 0;
}

static int change_maintenance(const struct call *c, bool stop)
{
    char path[DB_NAME_MAX + 32], *role;
    struct call quiet = *c;
    json_t *answer;
    int status = application_take_argument(c, &role);

    if (status != 0) {
        return status;
    }
    snprintf(path, sizeof path, "/%s/%s", stop ? "stop" : "start", role);
    answer = http_post(c, path);
    quiet.quiet = true;
    if (answer == NULL) {
        status = 1;
    } else {
        status = singleton_post_until_done(&quiet, path, CHANGE_MS)
                     ? report(c, role, stop)
                     : cli_fail(
                           "the cluster has not confirmed the change. See "
                           "marmot status, and repeat the command");
    }
    json_decref(answer);
    free(role);
    return status;
}

int stop_command(const struct call *c)
{
    return change_maintenance(c, true);
}

int resume_command(const struct call *c)
{
    return change_maintenance(c, false);
}
