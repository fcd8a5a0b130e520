#include "cli/setup/units/compose.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "hosting/contract/unit_lock.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/variables.h"
#include "vfs/client/guest_singleton.h"

#define OVERRIDE_FILE "compose.override.yaml"
#define LISTED_FILE "compose.marmot.yaml"
#define ENV_MARK \
    DROP_IN_MARK "'s next line, and marmot disconnect removes it.\n"
#define RUNTIME "marmot.compose"
#define LABEL "com.docker.compose."

/* ---- the project's files ------------------------------------------------- */

const char *compose_path(const struct compose *p, const char *file)
{
    return file[0] == '/'
               ? file
               : kept_format("%s/%s", p->directory,
                             strncmp(file, "./", 2) == 0 ? file + 2 : file);
}

const char *compose_env_without_own(const char *text)
{
    const char *mark = strstr(text, ENV_MARK), *rest;

    if (mark == NULL) {
        return text;
    }
    rest = strchrnul(mark + strlen(ENV_MARK), '\n');
    return kept_format("%.*s%s", (int)(mark - text), text,
                       rest + (*rest != '\0'));
}

/* Adds the first of the `names` that the user has, as Compose does. */
static bool add_first(struct compose *p, const char *const names[])
{
    for (; *names != NULL; names++) {
        if (system_exists(compose_path(p, *names)) &&
            !drop_in_has_mark(compose_path(p, *names))) {
            list_add(&p->files, *names);
            return true;
        }
    }
    return false;
}

static bool find_files(struct compose *p)
{
    const char *env = kept(system_read_text(compose_path(p, ".env")));
    struct list variables = {0};
    const char *listed_files;
    bool is_listed = true;

    if (env == NULL && errno != ENOENT) {
        return system_fail("cannot read %s: %s", compose_path(p, ".env"),
                           strerror(errno));
    }
    env = compose_env_without_own(env != NULL ? env : "");
    variables_parse_file(&variables, env);
    listed_files = variables_get(&variables, "COMPOSE_FILE");
    if (listed_files != NULL) {
        list_add_split(&p->files, listed_files, ":");
    } else if (add_first(
                   p, WORDS("compose.yaml", "compose.yml", "docker-compose.yml",
                            "docker-compose.yaml"))) {
        is_listed = add_first(p, WORDS("compose.override.yml", OVERRIDE_FILE,
                                       "docker-compose.override.yml",
                                       "docker-compose.override.yaml"));
    }
    if (p->files.count == 0 || !system_is_plain(list_join(&p->files, ":"))) {
        return system_fail(
            "%s has no compose.yaml or docker-compose.yml. If its files have "
            "other names, list them in its .env without spaces or variables, "
            "as in COMPOSE_FILE=a.yaml:b.yaml",
            p->directory);
    }
    p->own = is_listed ? LISTED_FILE : OVERRIDE_FILE;
    if (is_listed) {
        bool has_end = env[0] == '\0' || env[strlen(env) - 1] == '\n';

        p->env =
            kept_format("%s%s" ENV_MARK "COMPOSE_FILE=%s:" LISTED_FILE "\n",
                        env, has_end ? "" : "\n", list_join(&p->files, ":"));
    }
    return true;
}

/* ---- asking Docker ------------------------------------------------------- */

static const char *file_flags(const struct compose *p, bool is_connected)
{
    return kept_format("-f %s%s%s", list_join(&p->files, " -f "),
                       is_connected ? " -f " : "", is_connected ? p->own : "");
}

/* Returns the command for docker with `words`, which spaces separate. */
static struct list docker(const struct compose *p, const char *words)
{
    struct list argv = p->engine;
    char *rest = kept_format("%s", words);

    for (const char *word; (word = strsep(&rest, " ")) != NULL;) {
        list_append(&argv, WORDS(word));
    }
    return argv;
}

static json_t *ask(const struct compose *p, const char *words)
{
    return kept_json(system_ask(NULL, docker(p, words).items));
}

static bool check_engine(const struct compose *p)
{
    const json_t *info = ask(p, "info --format={{.|json}}");
    const json_t *options = json_object_get(info, "SecurityOptions");
    bool fits = container_text(info, "ServerVersion")[0] != '\0' &&
                getenv("DOCKER_HOST") == NULL;

    for (size_t i = 0; fits && i < json_array_size(options); i++) {
        const char *option = json_string_value(json_array_get(options, i));

        fits = option == NULL || strcmp(option, "name=rootless") != 0;
    }
    return fits ||
           system_fail(
               "-compose needs a Docker daemon that runs as root on this host. "
               "Start docker.service, and unset DOCKER_HOST. A rootless engine "
               "cannot work, because the node cannot share its users and "
               "volumes. With Podman, use Quadlet");
}

/* A plain docker compose must find the same files as this module. */
static bool read_config(struct compose *p)
{
    p->config = ask(p, kept_format("compose %s config --format=json",
                                   file_flags(p, false)));
    if (container_text(p->config, "name")[0] == '\0') {
        return system_fail(
            "docker compose cannot read the project in %s. Fix the cause "
            "above, and use Compose 2.20 or later",
            p->directory);
    }
    return drop_in_has_mark(compose_path(p, OVERRIDE_FILE)) ||
           drop_in_has_mark(compose_path(p, LISTED_FILE)) ||
           drop_in_has_mark(compose_path(p, ".env")) ||
           json_equal(p->config, ask(p, "compose config --format=json")) ||
           system_fail(
               "docker compose reads other files in %s than %s. List them in "
               "its .env, as in COMPOSE_FILE=a.yaml:b.yaml",
               p->directory, list_join(&p->files, " and "));
}

bool compose_open(const char *directory, struct compose **out)
{
    struct compose *p = kept_alloc(sizeof *p);

    p->directory = kept(realpath(kept_format("%s/.", directory), NULL));
    if (p->directory == NULL || !drop_in_is_verbatim(p->directory)) {
        return system_fail(
            "-compose %s: give the directory that has the Compose file. Its "
            "path must have no %% or backslash",
            directory);
    }
    list_append(&p->engine,
                WORDS("env", "-i", "-C", p->directory, "HOME=/root",
                      kept_format("PATH=%s", SYSTEM_PATH),
                      kept_format("PWD=%s", p->directory), "docker"));
    *out = p;
    return find_files(p) && check_engine(p) && read_config(p);
}

/* ---- services ------------------------------------------------------------ */

const char *compose_unit(const struct compose *p, const char *service)
{
    const char *name = container_text(p->config, "name");

    return strcmp(name, service) == 0
               ? kept_format(COMPOSE_UNIT_PREFIX "%s.service", name)
               : kept_format(COMPOSE_UNIT_PREFIX "%s-%s.service", name,
                             service);
}

bool compose_is_unit(const char *unit)
{
    return strncmp(unit, COMPOSE_UNIT_PREFIX, strlen(COMPOSE_UNIT_PREFIX)) == 0;
}

bool compose_find(struct container *c, struct compose **project)
{
    struct list names = {0};
    json_t *services;

    if (*project == NULL &&
        !compose_open(c->properties->working_directory, project)) {
        return false;
    }
    c->project = *project;
    c->engine = c->project->engine;
    services = json_object_get(c->project->config, "services");
    for (void *at = json_object_iter(services); at != NULL;
         at = json_object_iter_next(services, at)) {
        const char *name = json_object_iter_key(at);

        list_add(&names, name);
        if (strcmp(compose_unit(c->project, name), c->unit) == 0) {
            c->service = name;
            c->has_entrypoint = json_is_array(
                json_object_get(json_object_iter_value(at), "entrypoint"));
        }
    }
    return c->service != NULL ||
           system_fail(
               "the project in %s has no such service. Name one of: %s. If "
               "the service has a profile, set COMPOSE_PROFILES in .env",
               c->project->directory, list_join(&names, ", "));
}

/* Returns the values of the template `format` for the service's containers. */
static struct list ask_existing(const struct container *c, const char *format)
{
    struct list argv = docker(
        c->project, kept_format("ps -a --filter=label=" LABEL "oneoff=False "
                                "--filter=label=" LABEL "service=%s",
                                c->service));
    struct list values = {0};
    const char *text;

    list_append(&argv, WORDS(kept_format("--filter=label=" LABEL
                                         "project.working_dir=%s",
                                         c->project->directory),
                             "--format", format));
    text = kept(system_ask(NULL, argv.items));
    list_add_split(&values, text != NULL ? text : "", ",\n");
    return values;
}

const char *compose_container_id(const struct container *c)
{
    struct list ids = ask_existing(c, "{{.ID}}");

    return ids.count > 0 ? ids.items[0] : NULL;
}

bool compose_check_existing(struct container *c)
{
    const struct compose *p = c->project;
    struct list states = ask_existing(c, "{{.State}}"), known = {0};
    struct list used =
        ask_existing(c, "{{.Label \"" LABEL
                        "project\"}},"
                        "{{.Label \"" LABEL
                        "project.config_files\"}},"
                        "{{.Label \"" LABEL "project.environment_file\"}}");

    list_append(
        &known,
        WORDS(container_text(p->config, "name"), compose_path(p, ".env"),
              compose_path(p, OVERRIDE_FILE), compose_path(p, LISTED_FILE)));
    for (unsigned i = 0; i < p->files.count; i++) {
        list_add(&known, compose_path(p, p->files.items[i]));
    }
    used = list_without(&used, &known);
    c->runs_alone =
        list_has(&states, "running") && !unit_is_active(c->properties);
    return used.count == 0 ||
           system_fail(
               "the container of %s was created with %s, which a plain docker "
               "compose does not use. Move such options to %s, as COMPOSE_FILE "
               "or COMPOSE_PROJECT_NAME, and run docker compose up -d",
               c->service, used.items[0], compose_path(p, ".env"));
}

struct list compose_one_off(const struct container *c, bool is_connected,
                            const struct list *flags)
{
    struct list argv = docker(
        c->project,
        kept_format("compose %s run --no-deps --env=" UNIT_LOCK_VARIABLE "=",
                    file_flags(c->project, is_connected)));

    list_append(&argv, flags->items);
    list_append(&argv, WORDS(c->service));
    return argv;
}

bool compose_command(const struct container *c, bool is_connected,
                     const char *words)
{
    const char *all =
        kept_format("compose %s %s %s", file_flags(c->project, is_connected),
                    words, c->service);

    return system_run(NULL, docker(c->project, all).items);
}

/* ---- what Marmot writes -------------------------------------------------- */

static const char *runtime_of(const struct container *c)
{
    return kept_format(RUNTIME "/%s",
                       unit_stem(c->unit) + strlen(COMPOSE_UNIT_PREFIX));
}

/* The main process also exits if the user recreates the container. ExecStop=
 * must then leave the new one alone. */
const char *compose_unit_text(const struct container *c)
{
    return kept_format(
        "[Unit]\nDescription=Docker Compose service %1$s\n"
        "Wants=docker.service\nAfter=docker.service\n"
        "StartLimitIntervalSec=0\n\n"
        "[Service]\nUser=root\nWorkingDirectory=%2$s\n"
        "RuntimeDirectory=%3$s\nRuntimeDirectoryPreserve=yes\n"
        "# The container runs only while this command holds the lock.\n"
        "ExecStart=/bin/sh -ec 'rm -f /run/%3$s/lock; exec 9>/run/%3$s/lock; "
        "echo \"$$" SINGLETON_VARIABLE
        "\" >&9; flock 9; "
        "unset " SINGLETON_VARIABLE
        "; docker compose %4$s up -d %1$s; "
        "exec docker compose %4$s wait %1$s'\n"
        "ExecStop=/bin/sh -c '[ -z \"$$MAINPID\" ] || "
        "exec docker compose %4$s stop %1$s'\n"
        "SuccessExitStatus=130 143\nTimeoutStopSec=%5$u\n"
        "Restart=always\nRestartSec=2\n\n"
        "[Install]\nWantedBy=multi-user.target\n",
        c->service, c->project->directory, runtime_of(c),
        file_flags(c->project, true), c->stop_timeout_s + 30);
}

/* Compose would take a single $ for a variable. */
static void print_item(FILE *out, const char *text)
{
    fputs("      - \"", out);
    for (; *text != '\0'; text++) {
        fprintf(out, *text == '$' ? "$%c" : "%c", *text);
    }
    fputs("\"\n", out);
}

static void print_service(FILE *out, const struct container *c)
{
    fprintf(out,
            "  \"%s\":\n    init: true\n    restart: \"no\"\n    volumes:\n",
            c->service);
    print_item(out, CONTAINER_INIT ":/sbin/docker-init:ro");
    print_item(out, kept_format("/run/%1$s:/run/%1$s:ro", runtime_of(c)));
    for (unsigned i = 0; i < c->volumes.count; i++) {
        print_item(out, c->volumes.items[i]);
    }
    fputs("    environment:\n", out);
    print_item(out,
               kept_format(UNIT_LOCK_VARIABLE "=/run/%s/lock", runtime_of(c)));
    for (unsigned i = 0; i < c->variables.count; i++) {
        print_item(out, c->variables.items[i]);
    }
}

const char *compose_own_text(const struct container *first)
{
    char *text;
    size_t size;
    FILE *out = drop_in_open(&text, &size);

    fputs(
        "# Do not edit it. If you add an override file of your own, name it\n"
        "# docker-compose.override.yaml, and repeat marmot connect.\n"
        "services:\n",
        out);
    for (const struct container *c = first; c != NULL; c = c->next) {
        if (c->project != NULL) {
            print_service(out, c);
        }
    }
    fclose(out);
    return kept(text);
}
