/* marmot exec: runs a tool with the user, groups, environment and directory of
 * a connected service, under marmot run. The environment includes the drop-in's
 * MARMOT_REQUIRE, so the tool cannot open a database that is not replicated. If
 * the service is a container, the tool runs in a one-off container. */
#include <errno.h>
#include <pwd.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/setup/host/install.h"
#include "cli/setup/host/node_service.h"
#include "cli/setup/paths/hosting.h"
#include "cli/setup/setup.h"
#include "cli/setup/units/connected.h"
#include "cli/setup/units/container.h"
#include "cli/setup/units/service.h"
#include "hosting/systemd/program_environment.h"
#include "hosting/systemd/unit.h"

/* A timer or a socket stands for its service. */
static const char *service_of(const struct connected *c, const char *word)
{
    struct list units = {0};

    if (list_has(&c->units, unit_with_suffix(word))) {
        units = unit_words(unit_with_suffix(word), "Id,Triggers");
    }
    list_add_all(&units, &c->units);
    for (unsigned i = 0; i < units.count; i++) {
        if (unit_is(units.items[i], ".service")) {
            return units.items[i];
        }
    }
    return c->units.items[0];
}

/* A service such as PHP-FPM starts as root, and works as the node's user. */
static bool find_user(const char *service, struct account *out)
{
    struct account node;

    if (!service_find_user(service, out)) {
        return false;
    }
    if (out->uid != 0) {
        return true;
    }
    if (!hosting_find_user(&node)) {
        return false;
    }
    *out = strcmp(node.name, node_service_node()->stem) != 0 ? node : *out;
    return true;
}

static bool take_environment(const char *service, const struct account *user)
{
    const struct passwd *account = getpwuid(user->uid);

    (void)setenv("HOME", account != NULL ? account->pw_dir : "/", 1);
    (void)setenv("USER", user->name, 1);
    (void)setenv("LOGNAME", user->name, 1);
    for (const struct program_variable *v = program_environment;
         v->name != NULL; v++) {
        (void)setenv(v->name, v->value, 1);
    }
    return service_take_environment(service);
}

/* Without WorkingDirectory=, the tool stays in the caller's directory if the
 * user may enter that. A ! marks a directory that may be missing. */
static bool enter_directory(const char *service)
{
    const char *value = unit_property(service, "WorkingDirectory");
    const char *path = value + (value[0] == '!');
    char here[PATH_MAX];

    if (strcmp(path, "~") == 0) {
        path = getenv("HOME");
    }
    if (path != NULL && path[0] != '\0' && chdir(path) == 0) {
        return true;
    }
    if (value[0] != '\0' && value[0] != '!') {
        return system_fail("cannot enter the WorkingDirectory %s of %s: %s",
                           value, service, strerror(errno));
    }
    return (getcwd(here, sizeof here) != NULL && chdir(here) == 0) ||
           chdir("/") == 0;
}

static void warn_on_standby(const struct application *a)
{
    char text[512];

    if (a->files.count > 0 &&
        application_read_state(a->name, text, sizeof text) !=
            APPLICATION_RUNNING) {
        system_fail(
            "warning: %s does not run on this host, so changes to its mirrored "
            "files will be undone. Changes to its databases are replicated",
            a->name);
    }
}

static bool run(int count, char *const words[])
{
    const char **argv = kept_alloc((size_t)(count + 4) * sizeof *argv);

    argv[0] = install_program();
    argv[1] = "run";
    argv[2] = "--";
    memcpy(argv + 3, words, (size_t)count * sizeof *argv);
    signal(SIGHUP, SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    execv(argv[0], (char *const *)argv);
    return system_fail("cannot run %s: %s", argv[0], strerror(errno));
}

bool setup_exec(const struct call *call)
{
    const struct connected *c = connected_find(connected_list(), call->argv[0]);
    const char *service = c != NULL ? service_of(c, call->argv[0]) : NULL;
    struct compose *project = NULL;
    struct container *container;
    struct account user;
    int count = 0;

    while (call->program != NULL && call->program[count] != NULL) {
        count++;
    }
    if (count == 0) {
        return system_fail(
            "give the command after --, as in: marmot exec %s -- COMMAND",
            call->argv[0]);
    }
    if (c == NULL) {
        return system_fail(
            "%s is not connected on this host. Check the name, or run marmot "
            "connect first",
            call->argv[0]);
    }
    warn_on_standby(&c->description);
    if (!container_find(service, &project, &container)) {
        return false;
    }
    if (container != NULL) {
        return node_service_user(&user) &&
               container_exec(container, user.uid, call->program);
    }
    umask((mode_t)strtoul(unit_property(service, "UMask"), NULL, 8));
    return find_user(service, &user) && take_environment(service, &user) &&
           system_become(&user) && enter_directory(service) &&
           run(count, call->program);
}
