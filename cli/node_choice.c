#include "cli/node_choice.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/application_files.h"
#include "base/environment.h"
#include "cli/commands.h"
#include "cli/database_argument.h"
#include "cli/internal.h"
#include "vfs/shared/path.h"

#define NAMES_BYTES 1024

static const char *names_of(const struct host_node *all, unsigned count,
                            char out[NAMES_BYTES])
{
    snprintf(out, NAMES_BYTES, "%s", count == 0 ? "none" : "");
    for (unsigned i = 0; i < count; i++) {
        size_t len = strlen(out);

        snprintf(out + len, NAMES_BYTES - len, "%s%s", i > 0 ? ", " : "",
                 all[i].name);
    }
    return out;
}

/* The directory outlasts the configuration in an interrupted uninstall. */
static int take_name(const struct call *c, const struct host_node *all,
                     unsigned count, struct host_node *out)
{
    const char *name = call_value(c, "name");
    char names[NAMES_BYTES];

    if (call_has(c, "config")) {
        cli_fail("-name and -config both choose a node. Give only one of them");
        return 2;
    }
    if (!host_node_init(out, name) || access(out->config_dir, F_OK) != 0) {
        cli_fail("this host has no node named %.64s. Its nodes: %s", name,
                 names_of(all, count, names));
        return 2;
    }
    return 0;
}

/* Moves the nodes that pass the deciding test to the front, and returns their
 * number. Returns `count` if no test decides. */
static unsigned narrow(const struct call *c, node_test_fn *const tests[],
                       struct host_node *all, unsigned count)
{
    unsigned kept = 0;

    for (node_test_fn *const *test = tests; kept == 0 && *test != NULL;
         test++) {
        for (unsigned i = 0; i < count; i++) {
            if ((*test)(&all[i], c)) {
                all[kept++] = all[i];
            }
        }
    }
    return kept > 0 ? kept : count;
}

int node_choice_make(const struct call *c, node_test_fn *const tests[],
                     struct host_node *out)
{
    unsigned count;
    struct host_node *all = host_node_list(&count);
    char names[NAMES_BYTES];
    int status = 0;

    if (call_has(c, "name")) {
        status = take_name(c, all, count, out);
    } else if (count == 0) {
        (void)host_node_init(out, NULL);
    } else if (count == 1 || (count = narrow(c, tests, all, count)) == 1) {
        *out = all[0];
    } else {
        cli_fail(
            "several nodes of this host could be meant: %s. Choose one, as in: "
            "marmot %s -name %s",
            names_of(all, count, names), c->command->name, all[count - 1].name);
        status = 2;
    }
    free(all);
    return status;
}

/* ---- the tests ----------------------------------------------------------- */

bool node_choice_has_path(const struct host_node *n, const char *word)
{
    size_t name_len = strcspn(word, "=/");
    const char *given = word[name_len] == '=' ? word + name_len + 1 : word;
    char *path = strchr(given, '/') != NULL ? path_resolve(given) : NULL;
    bool has = path != NULL && host_node_overlaps(n, path);

    free(path);
    return has;
}

bool node_choice_has_application(const struct host_node *n, const char *name)
{
    char directory[PATH_MAX], path[2 * PATH_MAX];

    if (!application_name_valid(name)) {
        return false;
    }
    application_directory(n->config, directory);
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return access(path, F_OK) == 0;
}

static bool is_command(const struct call *c, const char *name)
{
    return strcmp(c->command->name, name) == 0;
}

/* Other paths, such as the file of a backup, may lie in any node's directory.
 */
static bool has_argument(const struct host_node *n, const struct call *c)
{
    bool has = (c->command->traits & COMMAND_TAKES_APPLICATION) != 0 &&
               c->argc > 0 && node_choice_has_application(n, c->argv[0]);

    for (int i = 0; i < c->argc; i++) {
        has = has || ((database_argument_is(c, i) || is_command(c, "doctor")) &&
                      node_choice_has_path(n, c->argv[i]));
    }
    return has;
}

/* An archive's URL may be followed by the name of a database. */
static bool writes_archive(const struct host_node *n, const struct call *c)
{
    bool reads = is_command(c, "history") || call_has(c, "o");

    for (int i = 0; reads && i < c->argc; i++) {
        if (host_node_overlaps_archive(n, c->argv[i])) {
            return true;
        }
    }
    return false;
}

/* Root can mean any node. */
static bool runs_as_caller(const struct host_node *n, const struct call *c)
{
    char name[PATH_MAX] = "";
    const struct passwd *user = host_node_user(n, name) ? getpwnam(name) : NULL;
    uid_t uid = user != NULL ? user->pw_uid : (uid_t)strtoul(name, NULL, 10);

    (void)c;
    return uid == geteuid() && uid != 0;
}

/* A unit with marmot run -singleton NAME must still start after its host has
 * received another node. */
static bool is_default_for_run(const struct host_node *n, const struct call *c)
{
    return is_command(c, "run") && !n->is_named;
}

/* ---- commands that ask a node -------------------------------------------- */

bool node_choice_is_explicit(const struct call *c)
{
    const char *pane = getenv("MARMOT_PANE");

    return call_has(c, "name") || call_has(c, "pane") ||
           call_has(c, "config") || (pane != NULL && pane[0] != '\0') ||
           environment_flag("config") != NULL;
}

static bool any_passes(const struct call *c, node_test_fn *test)
{
    unsigned count;
    struct host_node *all = host_node_list(&count);
    bool passes = false;

    for (unsigned i = 0; i < count; i++) {
        passes = passes || test(&all[i], c);
    }
    free(all);
    return passes;
}

/* A program finds its node through the path of its database. A command that
 * only reads an archive takes nothing but the keys from a node. */
static bool needs_node(const struct call *c, unsigned count)
{
    const char *singleton = call_value(c, "singleton");

    if (is_command(c, "run")) {
        return singleton != NULL && strchr(singleton, '/') == NULL;
    }
    if (is_command(c, "history") || call_has(c, "o")) {
        return count == 1 || any_passes(c, has_argument) ||
               any_passes(c, writes_archive);
    }
    return true;
}

int node_choice_for_request(const struct call *c, struct host_node *out,
                            bool *chosen)
{
    static node_test_fn *const tests[] = {
        has_argument, writes_archive, runs_as_caller, is_default_for_run, NULL};
    unsigned count = host_node_count();

    *chosen = call_has(c, "name") || (!node_choice_is_explicit(c) &&
                                      count > 0 && needs_node(c, count));
    return *chosen ? node_choice_make(c, tests, out) : 0;
}
