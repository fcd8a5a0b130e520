#include "cli/hosting/selection.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/commands.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/connected.h"
#include "cli/internal.h"
#include "cli/node_choice.h"
#include "hosting/systemd/unit.h"

static bool is_unit(const char *word)
{
    return strchr(word, '/') == NULL && word[0] != '-';
}

static bool has_unit(const struct host_node *n, const char *word)
{
    node_service_select(n);
    return connected_find(connected_list(), word) != NULL;
}

/* Returns the first argument that belongs to `n`, or NULL. */
static const char *argument_of(const struct host_node *n, const struct call *c)
{
    for (int i = 0; i < c->argc; i++) {
        if (is_unit(c->argv[i]) ? has_unit(n, c->argv[i])
                                : node_choice_has_path(n, c->argv[i])) {
            return c->argv[i];
        }
    }
    return NULL;
}

static bool has_argument(const struct host_node *n, const struct call *c)
{
    return argument_of(n, c) != NULL;
}

static bool find_node_user(const struct host_node *n, struct account *out)
{
    char name[PATH_MAX];

    return host_node_user(n, name) && system_find_account(name, out);
}

/* A node's test cannot fail, so this records that one had no answer. */
static bool has_unread_unit;

/* Returns false if `word` is no unit, or has no User=. */
static bool find_unit_user(const char *word, struct account *out)
{
    const struct unit *u;

    if (!is_unit(word) || !node_service_has_systemd() || has_unread_unit) {
        return false;
    }
    u = unit_read(unit_with_suffix(word));
    has_unread_unit = u == NULL;
    return u != NULL && system_find_account(u->user, out);
}

static bool runs_as_unit(const struct host_node *n, const struct call *c)
{
    struct account own, user;
    bool has_user = find_node_user(n, &own);

    for (int i = 0; has_user && i < c->argc; i++) {
        if (find_unit_user(c->argv[i], &user) && user.uid == own.uid) {
            return true;
        }
    }
    return false;
}

/* A service such as PHP-FPM starts as root, so only its files show its user. */
static bool owns_path(const struct host_node *n, const struct call *c)
{
    struct account own;
    struct stat st;
    bool has_user = find_node_user(n, &own) && own.uid != 0;

    for (int i = 0; has_user && i < c->argc; i++) {
        const char *path = strchr(c->argv[i], '/');

        if (path != NULL && (path == c->argv[i] || path[-1] == '=') &&
            stat(path, &st) == 0 && st.st_uid == own.uid) {
            return true;
        }
    }
    return false;
}

/* One unit or path must never belong to two nodes. */
static bool check_other_nodes(const struct call *c,
                              const struct host_node *chosen)
{
    unsigned count;
    struct host_node *all = host_node_list(&count);
    bool fits = true;

    for (unsigned i = 0; fits && i < count; i++) {
        const char *word = strcmp(all[i].name, chosen->name) != 0
                               ? argument_of(&all[i], c)
                               : NULL;

        fits = word == NULL ||
               system_fail(
                   "%s belongs to the node %s, and not to %s. Correct -name, "
                   "or run marmot disconnect for its unit first",
                   word, all[i].name, chosen->name);
    }
    free(all);
    return fits;
}

/* No node may suit the application yet. */
static void suggest_own_node(const struct call *c)
{
    unsigned count;
    struct host_node *all = host_node_list(&count);
    struct account user;
    bool suits = count == 0;

    for (unsigned i = 0; i < count; i++) {
        suits = suits || has_argument(&all[i], c) || runs_as_unit(&all[i], c);
    }
    if (!suits && c->argc > 0 && find_unit_user(c->argv[0], &user)) {
        char *command;

        node_service_select(&all[0]);
        command = node_service_init_command(c->argv[0], user.name);
        fprintf(stderr,
                "None of them runs as %s. To give %s its own node: %s\n",
                user.name, c->argv[0], command);
        free(command);
    }
    free(all);
}

bool selection_make(const struct call *c)
{
    static node_test_fn *const tests[] = {has_argument, runs_as_unit, owns_path,
                                          NULL};
    struct host_node chosen;

    if (node_choice_make(c, tests, &chosen) != 0) {
        if (strcmp(c->command->name, "connect") == 0 && !call_has(c, "name")) {
            suggest_own_node(c);
        }
        return false;
    }
    if (has_unread_unit || !check_other_nodes(c, &chosen)) {
        return false;
    }
    node_service_select(&chosen);
    return true;
}
