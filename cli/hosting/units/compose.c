#include "cli/hosting/units/compose.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "hosting/contract/unit_lock.h"
#include "hosting/systemd/drop_in.h"

#define OVERRIDE_FILE "compose.override.yaml"
#define LISTED_FILE "compose.marmot.yaml"
#define ENV_MARK DROP_IN_MARK "'s next line, and marmot disconnect removes it."
/* Compose replaces the variables in this project with those of a .env. */
#define QUESTION                          \
    "services: {q: {image: q, command: [" \
    "\"${COMPOSE_FILE:-}\", \"${COMPOSE_PATH_SEPARATOR:-:}\"]}}\n"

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
    /* An editor may have ended the lines with CRLF. */
    rest = strchrnul(mark, '\n');
    rest = strchrnul(rest + (*rest != '\0'), '\n');
    return kept_format("%.*s%s", (int)(mark - text), text,
                       rest + (*rest != '\0'));
}

/* Adds the first of the `names` that the user has, as Compose does. */
static bool add_first(struct compose *p, const char *const names[])
{
    for (; *names != NULL; names++) {
        if (system_exists(compose_path(p, *names)) &&
            !drop_in_has_mark(compose_path(p, *names))) {
            strings_add(&p->files, *names);
            return true;
        }
    }
    return false;
}

/* ---- asking Docker ------------------------------------------------------- */

static const char *file_flags(const struct compose *p, bool is_connected)
{
    return kept_format("%s%s%s-f %s%s%s", p->name ? "-p " : "",
                       p->name ? p->name : "", p->name ? " " : "",
                       strings_join(&p->files, " -f "),
                       is_connected ? " -f " : "", is_connected ? p->own : "");
}

struct strings compose_docker(const struct compose *p, const char *words)
{
    struct strings argv = p->engine;
    char *rest = kept_format("%s", words);

    for (const char *word; (word = strsep(&rest, " ")) != NULL;) {
        strings_append(&argv, WORDS(word[0] != '\0' ? word : NULL));
    }
    return argv;
}

static char *ask(const struct compose *p, const char *words)
{
    return system_ask(NULL, compose_docker(p, words).items);
}

/* Sets *out to NULL if Compose fails. */
static bool ask_config(const struct compose *p, const char *flags, json_t **out)
{
    const char *words = kept_format("compose %s config --format=json", flags);

    return compose_trust_read(&p->trust, compose_docker(p, words).items, out);
}

/* Compose's own message can quote a password, so this one only says how to get
 * it. Marmot's messages also appear in status. */
static bool refuse_project(const struct compose *p, const char *suspects)
{
    return system_fail(
        "docker compose cannot read the project in %s. Check %s, and use "
        "Compose 2.20 or later. To see the cause, run docker compose config "
        "there as root",
        p->directory, suspects);
}

static bool write_draft(const char *path, const char *text)
{
    FILE *out = fopen(path, "wxe");
    bool done = out != NULL && fputs(text, out) >= 0;

    return (out != NULL && fclose(out) == 0 && done) ||
           system_fail("cannot write %s: %s", path, strerror(errno));
}

/* Returns COMPOSE_FILE and its separator for a .env with `text`, or NULL after
 * a message. Only Compose 2.27 and later could print them directly. */
static const json_t *ask_listed_files(const struct compose *p, const char *text)
{
    char directory[] = "/run/marmot-compose-XXXXXX";
    const char *env, *file;
    struct compose draft = {0};

    if (mkdtemp(directory) == NULL) {
        system_fail("cannot create %s: %s", directory, strerror(errno));
        return NULL;
    }
    env = kept_format("%s/.env", directory);
    file = kept_format("%s/compose.yaml", directory);
    if (write_draft(env, text) && write_draft(file, QUESTION) &&
        ask_config(p, kept_format("-p q --env-file %s -f %s", env, file),
                   &draft.config) &&
        compose_setting(&draft, "q", "command") == NULL) {
        refuse_project(p, "its .env");
    }
    (void)unlink(env);
    (void)unlink(file);
    (void)rmdir(directory);
    return compose_setting(&draft, "q", "command");
}

/* Marmot reads these itself, or Compose reads them only with Marmot's file. */
static bool check_directory(const struct compose *p)
{
    return compose_trust_check(&p->trust, p->directory) &&
           compose_trust_check(&p->trust, compose_path(p, ".env")) &&
           compose_trust_check(&p->trust, compose_path(p, OVERRIDE_FILE)) &&
           compose_trust_check(&p->trust, compose_path(p, LISTED_FILE));
}

static bool find_files(struct compose *p)
{
    const char *env = kept(system_read_text(compose_path(p, ".env")));
    const char *listed, *separator;
    const json_t *answer;
    bool is_listed = true;

    if (env == NULL && errno != ENOENT) {
        return system_fail("cannot read %s: %s", compose_path(p, ".env"),
                           strerror(errno));
    }
    env = compose_env_without_own(env != NULL ? env : "");
    answer = ask_listed_files(p, env);
    listed = json_string_value(json_array_get(answer, 0));
    separator = json_string_value(json_array_get(answer, 1));
    if (listed == NULL || separator == NULL) {
        return answer != NULL && refuse_project(p, "its .env");
    }
    if (listed[0] != '\0') {
        strings_add_split(&p->files, listed, separator);
    } else if (add_first(
                   p, WORDS("compose.yaml", "compose.yml", "docker-compose.yml",
                            "docker-compose.yaml"))) {
        is_listed = add_first(p, WORDS("compose.override.yml", OVERRIDE_FILE,
                                       "docker-compose.override.yml",
                                       "docker-compose.override.yaml"));
    }
    if (!system_is_plain(strings_join(&p->files, ":"))) {
        return system_fail(
            "%s has no compose.yaml or docker-compose.yml. If its files have "
            "other names, list them in its .env without spaces, as in "
            "COMPOSE_FILE=a.yaml:b.yaml",
            p->directory);
    }
    p->own = is_listed ? LISTED_FILE : OVERRIDE_FILE;
    if (is_listed) {
        bool has_end = env[0] == '\0' || env[strlen(env) - 1] == '\n';

        p->env = kept_format(
            "%s%s" ENV_MARK "\nCOMPOSE_FILE=%s%s" LISTED_FILE "\n", env,
            has_end ? "" : "\n", strings_join(&p->files, separator), separator);
    }
    return true;
}

static bool check_engine(struct compose *p)
{
    const json_t *info = kept_json(ask(p, "info --format={{.|json}}"));
    const json_t *options = json_object_get(info, "SecurityOptions");
    bool fits = field_text(info, "ServerVersion")[0] != '\0' &&
                getenv("DOCKER_HOST") == NULL;

    for (size_t i = 0; fits && i < json_array_size(options); i++) {
        const char *option = json_string_value(json_array_get(options, i));

        fits = option == NULL || strcmp(option, "name=rootless") != 0;
    }
    p->store = field_text(info, "DockerRootDir");
    return fits ||
           system_fail(
               "-compose needs a Docker daemon that runs as root on this host. "
               "Start docker.service, and unset DOCKER_HOST. A rootless engine "
               "cannot work, because the node cannot share its users and "
               "volumes. With Podman, use Quadlet");
}

/* A plain docker compose must find the same files as this module. */
static bool check_files(const struct compose *p)
{
    json_t *plain;

    if (drop_in_has_mark(compose_path(p, OVERRIDE_FILE)) ||
        drop_in_has_mark(compose_path(p, LISTED_FILE)) ||
        drop_in_has_mark(compose_path(p, ".env"))) {
        return true;
    }
    return ask_config(p, "", &plain) &&
           (json_equal(p->config, plain) ||
            system_fail(
                "docker compose reads other files in %s than %s. List them in "
                "its .env, as in COMPOSE_FILE=a.yaml:b.yaml",
                p->directory, strings_join(&p->files, " and ")));
}

void compose_init(struct compose *p, const char *directory)
{
    *p = (struct compose){.directory = directory};
    strings_append(&p->engine,
                   WORDS("env", "-i", "-C", directory, "HOME=/root",
                         kept_format("PATH=%s", SYSTEM_PATH),
                         kept_format("PWD=%s", directory), "docker"));
}

bool compose_read_config(struct compose *p)
{
    json_t *services;

    if (!check_directory(p) ||
        !ask_config(p, file_flags(p, false), &p->config)) {
        return false;
    }
    if (field_text(p->config, "name")[0] == '\0') {
        return refuse_project(p, "its Compose files and env files");
    }
    p->name = field_text(p->config, "name");
    p->services = (struct strings){0};
    services = json_object_get(p->config, "services");
    for (void *at = json_object_iter(services); at != NULL;
         at = json_object_iter_next(services, at)) {
        strings_add(&p->services, json_object_iter_key(at));
    }
    return true;
}

bool compose_open(const char *directory, struct compose **out)
{
    const char *path = kept(realpath(kept_format("%s/.", directory), NULL));
    struct compose *p = kept_alloc(sizeof *p);

    if (path == NULL || !drop_in_is_verbatim(path)) {
        return system_fail(
            "-compose %s: give the directory that has the Compose file. Its "
            "path must have no %% or backslash",
            directory);
    }
    compose_init(p, path);
    *out = p;
    return check_engine(p) && compose_trust_init(&p->trust) &&
           check_directory(p) && find_files(p) && compose_read_config(p) &&
           check_files(p);
}

bool compose_command(const struct compose *p, bool is_connected,
                     const char *words)
{
    const char *all =
        kept_format("compose %s %s", file_flags(p, is_connected), words);

    return system_run(NULL, compose_docker(p, all).items);
}

/* ---- containers ---------------------------------------------------------- */

/* docker inspect also fails if a container has just been removed. */
json_t *compose_containers(const struct compose *p)
{
    const char *text =
        kept(ask(p, kept_format("ps -aq --filter=label=" COMPOSE_LABEL
                                "oneoff=False --filter=label=" COMPOSE_LABEL
                                "project=%s",
                                p->name)));
    struct strings argv = compose_docker(p, "container inspect");

    if (text == NULL || text[0] == '\0') {
        return text != NULL ? kept_json(strdup("[]")) : NULL;
    }
    strings_add_split(&argv, text, "\n");
    return kept_json(system_ask(NULL, argv.items));
}

const char *compose_label(const json_t *container, const char *name)
{
    return field_text(
        json_object_get(json_object_get(container, "Config"), "Labels"),
        kept_format(COMPOSE_LABEL "%s", name));
}

const char *compose_state(const json_t *container, const char *key)
{
    return field_text(json_object_get(container, "State"), key);
}

int compose_exit_code(const json_t *container)
{
    return (int)field_integer(json_object_get(container, "State"), "ExitCode");
}

bool compose_has_ended(const json_t *container)
{
    return !field_is_true(json_object_get(container, "State"), "Running");
}

/* A shell reports SIGINT and SIGTERM as 130 and 143. */
bool compose_has_failed(const json_t *container)
{
    int code = compose_exit_code(container);

    return compose_has_ended(container) && code != 0 && code != 130 &&
           code != 143;
}

/* Docker's times are in UTC. */
time_t compose_age_s(const json_t *container, const char *key)
{
    const char *text = strcmp(key, "Created") == 0
                           ? field_text(container, key)
                           : compose_state(container, key);
    struct tm then = {0};

    return strptime(text, "%Y-%m-%dT%H:%M:%S", &then) != NULL
               ? time(NULL) - timegm(&then)
               : 0;
}

/* ---- services ------------------------------------------------------------ */

json_t *compose_setting(const struct compose *p, const char *service,
                        const char *key)
{
    return json_object_get(
        json_object_get(json_object_get(p->config, "services"), service), key);
}

bool compose_is_job(const struct compose *p, const char *service)
{
    for (unsigned i = 0; i < p->services.count; i++) {
        const json_t *need = json_object_get(
            compose_setting(p, p->services.items[i], "depends_on"), service);

        if (strcmp(field_text(need, "condition"),
                   "service_completed_successfully") == 0) {
            return true;
        }
    }
    return false;
}

const char *compose_unit(const struct compose *p, const char *service)
{
    return strcmp(p->name, service) == 0
               ? kept_format(COMPOSE_UNIT_PREFIX "%s.service", service)
               : kept_format(COMPOSE_UNIT_PREFIX "%s-%s.service", p->name,
                             service);
}

bool compose_is_unit(const char *unit)
{
    return strncmp(unit, COMPOSE_UNIT_PREFIX, strlen(COMPOSE_UNIT_PREFIX)) == 0;
}

bool compose_find(struct container *c, struct compose **project)
{
    const struct strings *names;

    if (*project == NULL &&
        !compose_open(c->properties->working_directory, project)) {
        return false;
    }
    c->project = *project;
    c->engine = c->project->engine;
    names = &c->project->services;
    for (unsigned i = 0; i < names->count; i++) {
        if (strcmp(compose_unit(c->project, names->items[i]), c->unit) == 0) {
            c->service = names->items[i];
        }
    }
    return c->service != NULL ||
           system_fail(
               "the project in %s has no such service. Name one of: %s. If "
               "the service has a profile, set COMPOSE_PROFILES in .env",
               c->project->directory, strings_join(names, ", "));
}

/* Returns the values of the template `format` for the service's containers. */
static struct strings ask_existing(const struct container *c,
                                   const char *format)
{
    struct strings argv = compose_docker(
        c->project,
        kept_format("ps -a --filter=label=" COMPOSE_LABEL "oneoff=False "
                    "--filter=label=" COMPOSE_LABEL "service=%s",
                    c->service));
    struct strings values = {0};
    const char *text;

    strings_append(&argv, WORDS(kept_format("--filter=label=" COMPOSE_LABEL
                                            "project.working_dir=%s",
                                            c->project->directory),
                                "--format", format));
    text = kept(system_ask(NULL, argv.items));
    strings_add_split(&values, text != NULL ? text : "", ",\n");
    return values;
}

const char *compose_container_id(const struct container *c)
{
    struct strings ids = ask_existing(c, "{{.ID}}");

    return ids.count > 0 ? ids.items[0] : NULL;
}

bool compose_check_existing(const struct container *c)
{
    const struct compose *p = c->project;
    struct strings known = {0};
    struct strings used = ask_existing(c, "{{.Label \"" COMPOSE_LABEL
                                          "project\"}},"
                                          "{{.Label \"" COMPOSE_LABEL
                                          "project.config_files\"}},"
                                          "{{.Label \"" COMPOSE_LABEL
                                          "project.environment_file\"}}");

    strings_append(&known, WORDS(p->name, compose_path(p, ".env"),
                                 compose_path(p, OVERRIDE_FILE),
                                 compose_path(p, LISTED_FILE)));
    for (unsigned i = 0; i < p->files.count; i++) {
        strings_add(&known, compose_path(p, p->files.items[i]));
    }
    used = strings_without(&used, &known);
    return used.count == 0 ||
           system_fail(
               "the container of %s was created with %s, which a plain docker "
               "compose does not use. Move such options to %s, as COMPOSE_FILE "
               "or COMPOSE_PROJECT_NAME, and run docker compose up -d",
               c->service, used.items[0], compose_path(p, ".env"));
}

/* Returns the flag for a file with this setting. If the file cannot be written,
 * Compose fails. */
static const char * override(const struct container *c, const char *key,
                             const char *value)
{
    const char *path = kept_format("/run/" COMPOSE_RUNTIME "/%s+%s.%s.yaml",
                                   c->project->name, c->service, key);

    (void)system_write_quietly(
        path,
        kept_format("services: {\"%s\": {%s: %s}}\n", c->service, key, value));
    return kept_format("-f %s", path);
}

/* A one-off container uses the image of this host, if it has one. Compose has
 * run --pull only since version 2.33. */
static const char *keep_image(const struct container *c)
{
    const char *policy = json_string_value(
        compose_setting(c->project, c->service, "pull_policy"));

    return policy != NULL && strcmp(policy, "never") != 0
               ? override(c, "pull_policy",
                          strcmp(policy, "build") == 0 ? "never" : "missing")
               : "";
}

/* Compose refuses a security option that the project has already. */
static const char *keep_level(const struct container *c, const char *level)
{
    const char *own = kept(
        json_dumps(compose_setting(c->project, c->service, "security_opt"), 0));

    return level != NULL && (own == NULL || strstr(own, "level:") == NULL)
               ? override(c, "security_opt", kept_format("[\"%s\"]", level))
               : "";
}

struct strings compose_one_off(const struct container *c, bool is_connected,
                               const char *level, const struct strings *flags)
{
    struct strings argv = compose_docker(
        c->project,
        kept_format("compose %s %s %s run --no-deps --env=" UNIT_LOCK_VARIABLE
                    "=",
                    file_flags(c->project, is_connected), keep_image(c),
                    keep_level(c, level)));

    strings_append(&argv, flags->items);
    strings_add_all(&argv, &c->one_off_flags);
    strings_append(&argv, WORDS(c->service));
    return argv;
}
