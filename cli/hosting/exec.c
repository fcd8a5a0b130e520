/* marmot exec: runs a tool with the user, groups, environment and directory of
 * a connected service, under marmot run. That prints the name of each local
 * database that the tool writes. If the service is a container, the tool runs
 * in a one-off container. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/connected_paths.h"
#include "base/interception.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/paths/hosting.h"
#include "cli/hosting/setup.h"
#include "cli/hosting/tool.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/container.h"
#include "cli/hosting/units/service.h"
#include "hosting/contract/mirror_control.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/unit_environment.h"
#include "hosting/systemd/variables.h"
#include "vfs/client/guest_singleton.h"

/* A timer or a socket stands for its service. Returns NULL after a message. */
static const struct unit *service_of(const struct connected *c,
                                     const char *word)
{
    struct strings units = {0};

    if (strings_has(&c->units, unit_with_suffix(word))) {
        const struct unit *named = unit_read(unit_with_suffix(word));

        if (named == NULL || unit_is(named->name, ".service")) {
            return named;
        }
        units = unit_words(named->triggers);
    }
    strings_add_all(&units, &c->units);
    for (unsigned i = 0; i < units.count; i++) {
        if (unit_is(units.items[i], ".service")) {
            return unit_read(units.items[i]);
        }
    }
    return unit_read(c->units.items[0]);
}

/* A service such as PHP-FPM starts as root, and works as the node's user. */
static bool find_user(const struct unit *service, struct account *out)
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

/* systemd removes these directories while the service is stopped, as it is on a
 * standby. It sets their mode at the next start. */
static bool make_runtime_directories(const struct unit *service,
                                     const struct account *user)
{
    struct strings names = unit_words(service->runtime_directory);
    bool done = true;

    for (unsigned i = 0; done && i < names.count; i++) {
        const char *path = kept_format("/run/%s", names.items[i]);

        done = system_exists(path) ||
               system_make_directory_quietly(path, user, 0700);
    }
    return done;
}

/* Without WorkingDirectory=, the tool stays in the caller's directory if the
 * user may enter that. A ! marks a directory that may be missing. */
static bool enter_directory(const struct unit *service, const char *home)
{
    const char *value = service->working_directory;
    const char *path = value + (value[0] == '!');
    char here[PATH_MAX];

    if (strcmp(path, "~") == 0) {
        path = home;
    }
    if (path != NULL && path[0] != '\0' && chdir(path) == 0) {
        return true;
    }
    if (value[0] != '\0' && value[0] != '!') {
        return system_fail("cannot enter the WorkingDirectory %s of %s: %s",
                           value, service->name, strerror(errno));
    }
    return (getcwd(here, sizeof here) != NULL && chdir(here) == 0) ||
           chdir("/") == 0;
}

/* Returns the value of STANDBY_FILES_VARIABLE, or NULL on the active host. Many
 * commands write logs and locks although they only use the database. */
static const char *guarded_files(const struct application *a)
{
    const char *directories = "",
               *patterns = "*.lock\n*.log\n*.pid\n__pycache__\n";
    struct stat st;

    for (unsigned i = 0; i < a->files.count; i++) {
        const char *value = a->files.list[i].value;
        struct directory_rules one = {0};

        if (strcmp(a->files.list[i].name, MIRROR_FLAG_EXCLUDE) == 0 &&
            directory_rules_add(&one, value)) {
            patterns = kept_format("%s%s", patterns, one.patterns);
        } else if (strcmp(a->files.list[i].name, MIRROR_FLAG_FILES) == 0 &&
                   stat(app_path_parse(value).path, &st) == 0) {
            directories =
                kept_format("%s" STANDBY_DIRECTORY_FORMAT, directories,
                            (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);
        }
    }
    if (directories[0] == '\0' ||
        system_exists(kept_format(
            "/run/" COMPANION_PREFIX "%s/" COMPANION_ACTIVE, a->name))) {
        return NULL;
    }
    if (interception_probe() != INTERCEPTION_AVAILABLE) {
        system_fail(
            "warning: %1$s does not run on this host, so changes to its "
            "mirrored files will be undone. To "
            "change files, use the active host, or first run: marmot stop %1$s",
            a->name);
    }
    return kept_format("%s\n%s", directories, patterns);
}

static bool run(int count, char *const words[],
                const struct strings *environment)
{
    const char **argv = kept_alloc((size_t)(count + 4) * sizeof *argv);

    argv[0] = install_program();
    argv[1] = "run";
    argv[2] = "--";
    memcpy(argv + 3, words, (size_t)count * sizeof *argv);
    signal(SIGHUP, SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    execve(argv[0], (char *const *)argv, (char *const *)environment->items);
    return system_fail("cannot run %s: %s", argv[0], strerror(errno));
}

static bool run_as_service(const struct unit *service, const char *instance,
                           const char *guarded, int count, char *const words[])
{
    struct strings environment = {0};
    struct account user;

    if (!find_user(service, &user) ||
        !unit_environment(service, &user, &environment) ||
        !make_runtime_directories(service, &user)) {
        return false;
    }
    /* Version 1.1.0 and earlier have connected the service without its paths.
     */
    if (variables_get(&environment, CONNECTED_PATHS_VARIABLE) == NULL &&
        variables_get(&environment, "MARMOT_REQUIRE") == NULL) {
        variables_set(&environment, "MARMOT_REQUIRE", "1");
    }
    if (instance != NULL) {
        variables_set(&environment, SINGLETON_VARIABLE, instance);
    }
    if (guarded != NULL) {
        variables_set(&environment, STANDBY_FILES_VARIABLE, guarded);
    }
    variables_set(&environment, SHOW_LOCAL_VARIABLE, "1");
    umask((mode_t)strtoul(service->umask, NULL, 8));
    return system_become(&user) &&
           enter_directory(service, variables_get(&environment, "HOME")) &&
           run(count, words, &environment);
}

/* A unit that is masked or missing shows no User=, which would mean root. */
static bool check_loaded(const struct unit *service)
{
    return strcmp(service->load, "loaded") == 0 ||
           system_fail(
               "cannot tell the user of %1$s, because its state is %2$s. See "
               "systemctl status %1$s",
               service->name, service->load);
}

bool setup_exec(const struct call *call)
{
    const struct connected *c = connected_find(connected_list(), call->argv[0]);
    const struct unit *service;
    struct compose *project = NULL;
    struct container *container;
    struct account user;
    const char *instance, *guarded;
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
    service = service_of(c, call->argv[0]);
    if (service == NULL || !check_loaded(service) ||
        !container_find(service, &project, &container) ||
        !tool_begin(&c->description, &instance)) {
        return false;
    }
    guarded = instance == NULL ? guarded_files(&c->description) : NULL;
    if (container != NULL && guarded != NULL) {
        strings_add(
            &container->one_off_flags,
            kept_format("--env=" STANDBY_FILES_VARIABLE "=%s", guarded));
    }
    if (container != NULL) {
        return node_service_user(&user) &&
               container_exec(container, user.uid, call->program);
    }
    return run_as_service(service, instance, guarded, count, call->program);
}
