/* marmot switchover, and the singleton role in other commands. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "wire/ids.h"

#define POLL_MS 100
#define REQUEST_AGAIN_MS 500u
/* The old instance may need all of -timeout to stop, and then its lease may
 * have to expire. */
#define TAKEOVER_MS 15000u

static bool is_name(const char *text)
{
    return db_name_valid(text) && strlen(text) <= DB_NAME_MAX;
}

static json_t *get_health(const struct call *c, const char *name)
{
    char path[DB_NAME_MAX + 32];

    snprintf(path, sizeof path, "/health?singleton=%s", name);
    return http_get(c, path, true);
}

/* The node may start after the supervisor, so this function waits for it. */
int singleton_path(const struct call *c, char *out, size_t size)
{
    struct call call = *c;
    const char *path;
    json_t *health;

    if (strchr(c->singleton, '/') != NULL) {
        snprintf(out, size, "%s", c->singleton);
        return 0;
    }
    if (!is_name(c->singleton)) {
        cli_fail(
            "-singleton %s: give the name of a database, or a path with "
            "a slash",
            c->singleton);
        return 2;
    }
    while ((health = get_health(&call, c->singleton)) == NULL) {
        if (!call.quiet) {
            cli_fail(
                "singleton %s: waiting for the node to host it. For a "
                "database that does not exist yet, give its path instead",
                c->singleton);
        }
        call.quiet = true;
        (void)poll(NULL, 0, 2 * POLL_MS);
    }
    path = json_string_value(json_object_get(health, "path"));
    snprintf(out, size, "%s", path != NULL ? path : "");
    json_decref(health);
    return out[0] != '\0' ? 0
                          : cli_fail(
                                "the node at %s is too old for "
                                "-singleton. Upgrade it",
                                c->pane);
}

void singletons_print(const json_t *databases)
{
    const json_t *database;
    char name[32], node[32], state[32];
    size_t i;

    json_array_foreach(databases, i, database)
    {
        const json_t *role = json_object_get(database, "singleton");
        const char *here = json_string_value(json_object_get(role, "here"));

        if (!json_is_object(role)) {
            continue;
        }
        printf("singleton %s: %s", show_text(database, "name", name),
               show_text(role, "state", state));
        if (show_number(role, "node") != 0) {
            printf(" on node %s", show_text(role, "node", node));
        }
        printf(", generation %" PRIu64 "%s%s\n",
               show_number(role, "generation"),
               here != NULL ? "; this host is " : "", here != NULL ? here : "");
    }
}

struct role {
    uint64_t node, generation;
    bool requested, moving;
};

static int get_role(const struct call *c, struct role *out)
{
    json_t *health = get_health(c, c->argv[0]);
    const json_t *role = json_object_get(health, "singleton");
    char room[32];
    const char *state = show_text(role, "state", room);
    int rv =
        health == NULL ? 1
        : role == NULL
            ? cli_fail("the node at %s is too old for switchover. Upgrade it",
                       c->pane)
            : 0;

    *out = (struct role){.node = show_number(role, "node"),
                         .generation = show_number(role, "generation"),
                         .requested = strcmp(state, "requested") == 0,
                         .moving = strcmp(state, "leaving") == 0 ||
                                   strcmp(state, "vacant") == 0};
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
    uint64_t until_ms = clock_ms() + c->timeout_s * 1000ull + TAKEOVER_MS;
    uint64_t generation = role->generation, sent_ms = 0;
    bool requested = false;

    do {
        if (!role->requested && !role->moving && requested) {
            return cli_fail(
                "%s stays on node %" PRIu64
                ", because no standby accepted "
                "the role. Check that marmot run -singleton runs on the "
                "target host, and that its copy is ready",
                c->argv[0], role->node);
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

int switchover_command(const struct call *c)
{
    struct role role;
    struct named_node target = {.id = 0};
    uint64_t to, from;
    int status;

    if (c->argc < 1 || c->argc > 2 || !is_name(c->argv[0])) {
        cli_fail("usage: marmot switchover DB [NODE]");
        return 2;
    }
    if (c->argc == 2 && (status = node_find(c, c->argv[1], &target)) != 0) {
        return status;
    }
    to = target.id;
    if (get_role(c, &role) != 0) {
        return 1;
    }
    from = role.node;
    if (from == 0) {
        return cli_fail(
            "%s has no active instance. Start one with marmot run "
            "-singleton %s -- PROGRAM",
            c->argv[0], c->argv[0]);
    }
    if (from != to && move_role(c, to, &role) != 0) {
        return 1;
    }
    if (role.node == 0 || (to != 0 && role.node != to)) {
        return cli_fail("%s has left node %" PRIu64
                        ", but the standby did "
                        "not keep the role. See marmot status",
                        c->argv[0], from);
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
