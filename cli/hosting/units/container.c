#include "cli/hosting/units/container.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/connected_paths.h"
#include "base/json_fields.h"
#include "base/program_file.h"
#include "cli/confinement.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/local_state.h"
#include "cli/hosting/units/proof.h"
#include "cli/hosting/units/quadlet.h"
#include "cli/library.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

#define INSPECTED_LABEL "marmot.connect=test"
#define RELEASE_VOLUME INSTALL_PREFIX ":" INSTALL_PREFIX ":ro"
#define WAYS                                                                \
    "Marmot can add itself only to a service of Docker Compose, which you " \
    "name with -compose DIRECTORY, and to a .container file of Quadlet"

json_t *container_ask(const struct container *c, const char *const words[])
{
    struct strings argv = c->engine;

    strings_append(&argv, words);
    return kept_json(system_ask(NULL, argv.items));
}

/* ---- which units run containers ------------------------------------------ */

const char *container_advice(void)
{
    char path[PATH_MAX];

    return program_file_find("docker", path) ||
                   program_file_find("podman", path)
               ? ". If it is a container, " WAYS
                 ". The engine must not be rootless, because the companion "
                 "controls only units of the system"
               : "";
}

/* A job that enters a running container with exec starts none. */
static bool starts_container(const char *lines)
{
    struct strings engines = {0}, words = {0};
    bool has_engine = false;

    strings_add_split(
        &engines, "docker podman nerdctl docker-compose podman-compose", " ");
    strings_add_split(&words, kept(drop_in_values(lines, "ExecStart")),
                      " \t\n\"';");
    for (unsigned i = 0; i < words.count; i++) {
        has_engine =
            has_engine || strings_has(&engines, basename(words.items[i]));
    }
    return has_engine &&
           (strings_has(&words, "run") || strings_has(&words, "start") ||
            strings_has(&words, "up") || strings_has(&words, "play"));
}

bool container_find(const struct unit *unit, struct compose **project,
                    struct container **out)
{
    bool is_compose = compose_is_unit(unit->name);

    *out = NULL;
    if (!is_compose && !quadlet_is_unit(unit)) {
        const char *lines = unit_lines(unit);

        return lines != NULL &&
               (!starts_container(lines) ||
                system_fail(
                    "%s starts a container with a command of its own. " WAYS,
                    unit->name));
    }
    if (install_has_package()) {
        return system_fail(
            "a container needs marmot-run and the portable libraries, which "
            "the Debian package lacks. Set up the hosts with the tarball");
    }
    *out = kept_alloc(sizeof **out);
    (*out)->unit = unit->name;
    (*out)->properties = unit;
    return is_compose ? compose_find(*out, project) : quadlet_find(*out);
}

/* ---- one-off containers -------------------------------------------------- */

struct one_off {
    const struct container *container;
    bool is_connected, has_input;
    const char *const *flags, *const *argv;
};

/* The engine gives a volume with :Z the SELinux level of each new container,
 * which would lock the existing one out. Returns the security option that gives
 * a one-off the same level, or NULL. */
static const char *same_level(const struct container *c)
{
    const char *label =
        confinement_has_selinux()
            ? field_text(local_state_container(c), "ProcessLabel")
            : "";
    const char *level = strstr(label, ":s0:");

    return level != NULL ? kept_format("label=level:%s", level + 1) : NULL;
}

static bool execute(void *arg)
{
    const struct one_off *o = arg;
    const struct container *c = o->container;
    const char *level = same_level(c);
    struct strings flags = {0}, argv = {0};

    if (level != NULL && c->project == NULL) {
        strings_add(&flags, kept_format("--security-opt=%s", level));
    }
    strings_append(&flags, o->flags);
    strings_add(&flags, "--entrypoint=");
    strings_add(&flags, o->has_input ? "--interactive" : "--interactive=false");
    if (o->has_input && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO)) {
        strings_add(&flags, "--tty");
    } else if (c->project != NULL) {
        strings_add(&flags, "-T");
    }
    if (c->project != NULL) {
        argv = compose_one_off(c, o->is_connected, level, &flags);
    } else if (!quadlet_one_off(c, o->is_connected, &flags, &argv)) {
        return false;
    }
    strings_append(&argv, o->argv);
    signal(SIGHUP, SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    execvp(argv.items[0], (char *const *)argv.items);
    return system_fail("cannot run %s: %s", argv.items[0], strerror(errno));
}

bool container_run(const struct container *c, const char *const argv[])
{
    return system_call_as(
        NULL, execute, &(struct one_off){c, true, false, WORDS("--rm"), argv});
}

bool container_exec(const struct container *c, uid_t uid, char *const argv[])
{
    const char *user = kept_format("--user=%u", (unsigned)uid);
    const char *show = "--env=" SHOW_LOCAL_VARIABLE "=1";

    return execute(&(struct one_off){c, true, true, WORDS("--rm", user, show),
                                     (const char *const *)argv});
}

/* ---- inspecting ---------------------------------------------------------- */

/* Returns true if the engine succeeds with `words`, and hides its output. */
static bool try_engine(const struct container *c, const char *const words[])
{
    struct strings argv = {0};
    const char *said;

    strings_append(&argv,
                   WORDS("sh", "-c", "\"$@\" >/dev/null 2>&1; echo $?", "-"));
    strings_append(&argv, c->engine.items);
    strings_append(&argv, words);
    said = kept(system_ask(NULL, argv.items));
    return said != NULL && strcmp(said, "0") == 0;
}

static const char *inspected_name(void)
{
    return kept_format("marmot-test-%d", (int)getpid());
}

/* This includes the containers that a killed command has left. */
static void remove_inspected(const struct container *c)
{
    struct strings argv = {0}, ids = {0};
    const char *said;

    strings_append(&argv, c->engine.items);
    strings_append(&argv,
                   WORDS("ps", "-aq", ("--filter=label=" INSPECTED_LABEL)));
    said = kept(system_ask(NULL, argv.items));
    strings_add_split(&ids, said != NULL ? said : "", "\n");
    for (unsigned i = 0; i < ids.count; i++) {
        (void)try_engine(c, WORDS("rm", "-f", "-v", ids.items[i]));
    }
}

const char *container_variable(const json_t *config, const char *name)
{
    const json_t *all = json_object_get(config, "Env");
    size_t len = strlen(name);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *text = json_string_value(json_array_get(all, i));

        if (text != NULL && strncmp(text, name, len) == 0 && text[len] == '=') {
            return text + len + 1;
        }
    }
    return NULL;
}

const char *container_preload(const char *own)
{
    bool has_own = own != NULL && own[0] != '\0';
    char library[PATH_MAX];

    return install_library(library)
               ? kept_format("LD_PRELOAD=%s%s%s", library, has_own ? ":" : "",
                             has_own ? own : "")
               : NULL;
}

void container_add_settings(struct container *c, const json_t *config)
{
    const json_t *timeout = json_object_get(config, "StopTimeout");

    strings_add(&c->volumes, RELEASE_VOLUME);
    strings_add(&c->volumes,
                kept_format("%1$s:%1$s:ro", node_service_node()->sockets));
    c->stop_timeout_s = json_integer_value(timeout) > 0
                            ? (unsigned)json_integer_value(timeout)
                            : CONTAINER_STOP_TIMEOUT_S;
}

/* A Compose service gets LD_PRELOAD at each start (compose_group.h). */
static bool choose_settings(struct container *c, const json_t *config)
{
    const char *own = container_variable(config, "LD_PRELOAD");
    const char *preload =
        container_preload(own != NULL && system_is_plain(own) ? own : NULL);

    if (preload != NULL && c->project == NULL) {
        strings_add(&c->variables, preload);
    }
    container_add_settings(c, config);
    return preload != NULL;
}

static json_t *run_and_inspect(const struct container *c)
{
    const char *launcher = CONTAINER_INIT;
    struct one_off o = {
        .container = c,
        .flags = WORDS(kept_format("--name=%s", inspected_name()),
                       "--label=" INSPECTED_LABEL, "--volume=" RELEASE_VOLUME),
        .argv = WORDS(launcher, "--", install_program(), "connect",
                      PROOF_ARGUMENT, PROOF_NO_COMMIT, "-")};

    return system_call_as(NULL, execute, &o)
               ? json_array_get(container_ask(c, WORDS("container", "inspect",
                                                       inspected_name())),
                                0)
               : NULL;
}

/* marmot-run must be process 1. Only an ancestor may supervise the programs'
 * system calls, and no other process could end the container with the lease. */
static bool check_init(const char *name, const json_t *found)
{
    const char *pids =
        field_text(json_object_get(found, "HostConfig"), "PidMode");

    return pids[0] == '\0' || strcmp(pids, "private") == 0 ||
           system_fail(
               "%s shares its process namespace, so the engine would not start "
               "Marmot as its init program. Remove that setting",
               name);
}

static bool inspect(struct container *c)
{
    const char *name = c->project != NULL ? c->service : c->unit;
    json_t *found = run_and_inspect(c);

    if (found == NULL) {
        confined_explain_containers();
        return system_fail(
            "Marmot cannot run in a second container of %s. Fix the cause "
            "above. If the container has a fixed address, stop it first",
            name);
    }
    c->mounts = json_object_get(found, "Mounts");
    return check_init(name, found) &&
           choose_settings(c, json_object_get(found, "Config"));
}

bool container_inspect(struct container *c)
{
    bool done;

    if (c->project != NULL ? !compose_check_existing(c) : !quadlet_prepare(c)) {
        return false;
    }
    remove_inspected(c);
    done = inspect(c);
    remove_inspected(c);
    return done;
}
