#include "cli/hosting/units/project.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json_fields.h"
#include "base/path.h"
#include "cli/hosting/paths/app_path.h"
#include "hosting/contract/unit_lock.h"
#include "hosting/systemd/drop_in.h"
#include "vfs/shared/path.h"

/* The unit gets this much longer to stop than its containers. */
#define STOP_MARGIN_S 30

static const struct container *find_in(const struct container *c,
                                       const char *service)
{
    while (c != NULL &&
           (c->project == NULL || strcmp(c->service, service) != 0)) {
        c = c->next;
    }
    return c;
}

/* Returns NULL if the service does not get Marmot. */
static const struct container *container_of(const struct project *p,
                                            const char *service)
{
    const struct container *named = find_in(p->named, service);

    return named != NULL ? named : find_in(p->writers, service);
}

/* ---- volumes ------------------------------------------------------------- */

static void add_mount(json_t *mounts, const char *source, const char *target,
                      bool is_writable)
{
    json_array_append_new(
        mounts, json_pack("{ssss sb}", "Source", source, "Destination", target,
                          "RW", is_writable));
}

/* An anonymous volume has the source "". */
static void add_own_mounts(json_t *mounts, const struct compose *p,
                           const char *service, bool may_write)
{
    const json_t *own = compose_setting(p, service, "volumes");

    for (size_t i = 0; i < json_array_size(own); i++) {
        const json_t *v = json_array_get(own, i);
        const char *type = field_text(v, "type");
        const char *source = field_text(v, "source");
        const json_t *named =
            json_object_get(json_object_get(p->config, "volumes"), source);

        if (strcmp(type, "volume") == 0 && named != NULL) {
            source = kept_format("%s/volumes/%s/_data", p->store,
                                 field_text(named, "name"));
        }
        if (strcmp(type, "volume") == 0 || strcmp(type, "bind") == 0) {
            add_mount(mounts, source, field_text(v, "target"),
                      may_write && !field_is_true(v, "read_only"));
        }
    }
}

/* The list grows by the entries of volumes_from, which are SERVICE[:MODE]. */
json_t *project_mounts(const struct compose *compose, const char *service)
{
    json_t *mounts = kept_json(strdup("[]"));
    struct strings owners = {0};

    strings_add(&owners, service);
    for (unsigned i = 0; i < owners.count; i++) {
        char *mode = kept_format("%s", owners.items[i]);
        const char *owner = strsep(&mode, ":");
        bool may_write = mode == NULL || strstr(mode, "ro") == NULL;
        const json_t *lent = compose_setting(compose, owner, "volumes_from");

        add_own_mounts(mounts, compose, owner, may_write);
        for (size_t k = 0; k < json_array_size(lent); k++) {
            strings_add(
                &owners,
                kept_format("%s%s", json_string_value(json_array_get(lent, k)),
                            may_write ? "" : ":ro"));
        }
    }
    return mounts;
}

/* Returns what follows `top` in `path`, or NULL if it is not below. */
static const char *rest_below(const char *path, const char *top)
{
    const char *inner = path[0] == '/' ? kept(path_resolve(path)) : NULL;
    const char *outer = top[0] == '/' ? kept(path_resolve(top)) : NULL;

    if (inner == NULL || outer == NULL) {
        return NULL;
    }
    outer += strcmp(outer, "/") == 0;
    return path_is_within(inner, outer) ? inner + strlen(outer) : NULL;
}

/* Returns true if a container could write files below the mount's source. */
static bool holds_data(const json_t *mount)
{
    struct stat st;

    return field_is_true(mount, "RW") &&
           (stat(field_text(mount, "Source"), &st) != 0 || S_ISDIR(st.st_mode));
}

static bool is_connected(const struct project *p, const json_t *mount)
{
    for (unsigned i = 0; i < p->sources.count; i++) {
        if (rest_below(field_text(mount, "Source"), p->sources.items[i])) {
            return true;
        }
    }
    return false;
}

/* Returns the mounts through which `service` can write a connected volume. The
 * mount of a parent directory is narrowed to the volume. */
static json_t *connected_mounts(const struct project *p, const char *service)
{
    const json_t *all = project_mounts(p->compose, service);
    json_t *found = kept_json(strdup("[]"));

    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *mount = json_array_get(all, i);

        for (unsigned k = 0; holds_data(mount) && k < p->sources.count; k++) {
            const char *source = p->sources.items[k];
            const char *rest = rest_below(source, field_text(mount, "Source"));

            if (rest != NULL) {
                add_mount(
                    found, source,
                    kept_format("%s%s", field_text(mount, "Destination"), rest),
                    true);
            }
        }
        if (holds_data(mount) && is_connected(p, mount)) {
            json_array_append(found, mount);
        }
    }
    return found;
}

/* ---- the services -------------------------------------------------------- */

void project_find_writers(struct project *p)
{
    struct container **next = &p->writers;

    for (unsigned i = 0; i < p->compose->services.count; i++) {
        const char *service = p->compose->services.items[i];
        json_t *mounts = connected_mounts(p, service);

        if (find_in(p->named, service) == NULL && json_array_size(mounts) > 0 &&
            compose_setting(p->compose, service, "pid") == NULL) {
            *next = kept_alloc(sizeof **next);
            **next = (struct container){.engine = p->compose->engine,
                                        .project = p->compose,
                                        .service = service,
                                        .mounts = mounts};
            next = &(*next)->next;
        }
    }
}

/* A further named service can also be a job for which no service waits. */
static bool is_server(const struct project *p, const char *service)
{
    const struct container *named = find_in(p->named, service);
    const char *policy =
        json_string_value(compose_setting(p->compose, service, "restart"));

    return named != NULL && !compose_is_job(p->compose, service) &&
           (named == p->named || policy == NULL || strcmp(policy, "no") != 0);
}

static const char *treatment(const struct project *p, const char *service)
{
    bool is_job = compose_is_job(p->compose, service);

    if (is_server(p, service)) {
        return "runs with Marmot, which restarts it if it exits";
    }
    if (container_of(p, service) != NULL) {
        return is_job || find_in(p->named, service) != NULL
                   ? "runs with Marmot, once for each start"
                   : "runs with Marmot, because it can write a connected "
                     "volume";
    }
    if (json_array_size(connected_mounts(p, service)) > 0) {
        return "runs unchanged. Warning: it cannot write the databases, "
               "because its pid setting keeps Marmot out";
    }
    return is_job ? "runs unchanged, once for each start" : "runs unchanged";
}

void project_print(const struct project *p)
{
    const struct strings *services = &p->compose->services;
    struct strings local = {0};

    printf("The services of the project %s run where the application runs:\n",
           p->compose->name);
    for (unsigned i = 0; i < services->count; i++) {
        const char *service = services->items[i];
        const struct container *named = find_in(p->named, service);
        const json_t *mounts =
            named != NULL ? named->mounts : project_mounts(p->compose, service);

        printf("  %s %s.\n", service, treatment(p, service));
        for (size_t k = 0; k < json_array_size(mounts); k++) {
            const json_t *mount = json_array_get(mounts, k);

            if (holds_data(mount) && !is_connected(p, mount)) {
                strings_add(
                    &local,
                    kept_format("%s of %s", field_text(mount, "Destination"),
                                service));
            }
        }
    }
    if (local.count > 0) {
        printf(
            "These volumes stay local, so each host has its own content: %s.\n",
            strings_join(&local, ", "));
    }
}

/* An anonymous volume is replaced when the role returns (compose_group.c). The
 * bind mounts of a service with Marmot are judged by what it stores there. */
bool project_check_volumes(const struct project *p, const struct application *a)
{
    struct strings volumes = {0}, sources = {0};

    for (unsigned i = 0; i < p->compose->services.count; i++) {
        const char *service = p->compose->services.items[i];
        const json_t *mounts = project_mounts(p->compose, service);

        for (size_t k = 0; k < json_array_size(mounts); k++) {
            const json_t *mount = json_array_get(mounts, k);
            const char *source = field_text(mount, "Source");
            const char *target = field_text(mount, "Destination");

            if (source[0] != '\0' && holds_data(mount) &&
                !is_connected(p, mount) &&
                (container_of(p, service) == NULL ||
                 path_is_within(source, p->compose->store)) &&
                !application_is_local(a, source) &&
                !application_is_local(a, target)) {
                strings_add(&volumes, kept_format("%s of %s", target, service));
                strings_add(&sources, source);
            }
        }
    }
    return volumes.count == 0 ||
           system_fail(
               "a host that gets the role back would still have its old "
               "content of %s, so a cache there would serve old data. "
               "Give a cache a tmpfs or an anonymous volume, mount settings "
               "with :ro, and mirror uploads with -files. "
               "If each host may keep its own content, as of certificates or "
               "logs, add: -local %s",
               strings_join(&volumes, ", "),
               strings_join(&sources, " -local "));
}

/* ---- the groups ---------------------------------------------------------- */

static const char *group_name(const char *unit)
{
    return unit_stem(unit) + strlen(COMPOSE_UNIT_PREFIX);
}

static const char *cleaner_path(const char *group)
{
    return kept_format(UNIT_DIRECTORY "/" COMPOSE_CLEANER_PREFIX "%s.service",
                       group);
}

static unsigned group_index(const struct project *p, const char *service)
{
    return compose_group_has(&p->groups[0], service) ? 0 : 1;
}

/* Compose prints a duration in the form 1m30s. */
static unsigned grace_s(const struct compose *p, const char *service)
{
    const char *text =
        json_string_value(compose_setting(p, service, "stop_grace_period"));
    double sum = text != NULL ? 0 : CONTAINER_STOP_TIMEOUT_S;

    for (char *unit; text != NULL && *text != '\0';
         text = unit + strcspn(unit, "0123456789")) {
        double count = strtod(text, &unit);

        sum += count * (*unit == 'h'                     ? 3600
                        : *unit == 's'                   ? 1
                        : *unit == 'm' && unit[1] != 's' ? 60
                                                         : 0);
    }
    return (unsigned)sum;
}

/* Compose may stop the services one after another. */
static unsigned stop_timeout_s(const struct project *p, unsigned index)
{
    unsigned sum = 0;

    for (unsigned i = 0; i < p->compose->services.count; i++) {
        const char *service = p->compose->services.items[i];

        sum +=
            group_index(p, service) == index ? grace_s(p->compose, service) : 0;
    }
    return sum;
}

/* Most hosts would lack the dependency of such a service. */
static bool check_dependencies(const struct project *p, const char *service)
{
    const struct strings *only = &p->groups[1].only;
    const json_t *needs = compose_setting(p->compose, service, "depends_on");

    for (unsigned i = 0; !find_in(p->named, service) && i < only->count; i++) {
        if (json_object_get(needs, only->items[i]) != NULL) {
            return system_fail(
                "%1$s depends on %2$s, which runs on only one host. Add "
                "-only-one %1$s to this command, or remove its depends_on",
                service, only->items[i]);
        }
    }
    return true;
}

/* A runner restores all services, but the units of 1.1 only their own. */
static bool find_running(struct project *p)
{
    const json_t *all = compose_containers(p->compose);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);
        const char *service = compose_label(c, "service");
        const struct unit *u = unit_read(compose_unit(p->compose, service));

        if (u == NULL || system_exists(cleaner_path(group_name(u->name)))) {
            p->running = (struct strings){0};
            return u != NULL;
        }
        if (strcmp(compose_state(c, "Status"), "running") == 0 &&
            strings_has(&p->compose->services, service) && !unit_is_active(u)) {
            strings_add(&p->running, service);
        }
    }
    return all != NULL ||
           system_fail("Docker does not list the containers. Try again");
}

bool project_plan(struct project *p, const struct application *a)
{
    struct strings singletons = {0};
    bool has_others = false, done = true;

    for (const struct container *c = p->named; c != NULL; c = c->next) {
        if (c->project != NULL &&
            application_find_unit(a, c->unit)->singleton) {
            strings_add(&singletons, c->service);
        } else {
            has_others = has_others || c->project != NULL;
        }
    }
    if (has_others) {
        p->groups[0].except = p->groups[1].only = singletons;
    }
    for (struct container *c = p->named; c != NULL; c = c->next) {
        unsigned index = c->project != NULL ? group_index(p, c->service) : 0;

        if (c->project != NULL && p->groups[index].name == NULL) {
            p->groups[index].name = group_name(c->unit);
            if (strings_has(&singletons, c->service)) {
                strings_add(&p->groups[index].singleton, a->name);
            }
            c->stop_timeout_s = stop_timeout_s(p, index);
        }
    }
    for (struct container *c = p->writers; c != NULL; c = c->next) {
        container_add_settings(c, NULL);
    }
    for (unsigned i = 0; done && i < p->compose->services.count; i++) {
        const char *service = p->compose->services.items[i];
        struct compose_group *g = &p->groups[group_index(p, service)];

        strings_add(&g->known, service);
        if (container_of(p, service) != NULL) {
            strings_add(&g->with_marmot, service);
        }
        if (is_server(p, service)) {
            strings_add(&g->servers, service);
        }
        done = check_dependencies(p, service);
    }
    return done && find_running(p);
}

/* ---- what Marmot writes -------------------------------------------------- */

static const char *runner_of(const struct compose_group *g)
{
    return kept_format(COMPOSE_UNIT_PREFIX "%s.service", g->name);
}

static const char *process_text(const struct project *p,
                                const struct compose_group *g, const char *mode)
{
    return kept_format(
        "After=docker.service\nStartLimitIntervalSec=0\n\n"
        "[Service]\nUser=root\nWorkingDirectory=%s\n"
        "RuntimeDirectory=" COMPOSE_RUNTIME
        "/%s\nRuntimeDirectoryPreserve=yes\nExecStart=%s\n",
        p->compose->directory, g->name,
        compose_group_command(g, p->compose, mode));
}

/* A migration may take any time. The companion limits a singleton's start. */
static const char *runner_text(const struct project *p, unsigned index)
{
    const struct compose_group *g = &p->groups[index];
    const char *relations =
        index > 0 ? kept_format("After=%s\n", runner_of(&p->groups[0])) : "";

    for (const struct container *c = p->named; c != NULL; c = c->next) {
        if (c->project != NULL && compose_group_has(g, c->service) &&
            strcmp(c->unit, runner_of(g)) != 0) {
            relations = kept_format("%sPartOf=%s\n", relations, c->unit);
        }
    }
    return kept_format(
        "[Unit]\nDescription=Docker Compose project %s\n"
        "%sWants=docker.service\n%s"
        "Type=notify\nKillMode=mixed\nTimeoutStartSec=infinity\n"
        "TimeoutStopSec=%u\nRestart=always\nRestartSec=2\n",
        p->compose->name, relations, process_text(p, g, "run"),
        stop_timeout_s(p, index) + STOP_MARGIN_S);
}

static const char *follower_text(const struct container *c,
                                 const struct compose_group *g)
{
    return kept_format(
        "[Unit]\nDescription=Docker Compose service %1$s\n"
        "Wants=%2$s\nAfter=%2$s\n\n"
        "[Service]\nUser=root\nWorkingDirectory=%3$s\n"
        "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n",
        c->service, runner_of(g), c->project->directory);
}

void project_add_units(const struct project *p, struct strings *paths,
                       struct strings *texts)
{
    for (const struct container *c = p->named; c != NULL; c = c->next) {
        unsigned index = c->project != NULL ? group_index(p, c->service) : 0;
        const struct compose_group *g = &p->groups[index];
        bool is_runner = strcmp(c->unit, runner_of(g)) == 0;

        if (c->project == NULL) {
            continue;
        }
        strings_add(paths, kept_format(UNIT_DIRECTORY "/%s", c->unit));
        strings_append(texts, WORDS(kept_format(
                                  "%s\n[Install]\nWantedBy=multi-user.target\n",
                                  is_runner ? runner_text(p, index)
                                            : follower_text(c, g))));
        if (!is_runner) {
            continue;
        }
        strings_add(paths, cleaner_path(g->name));
        strings_add(
            paths,
            kept_format(UNIT_DIRECTORY
                        "/docker.service.d/" COMPOSE_CLEANER_PREFIX "%s.conf",
                        g->name));
        strings_append(
            texts, WORDS(kept_format("[Unit]\nDescription=Cleanup after %s\n%s",
                                     c->unit, process_text(p, g, "clean")),
                         kept_format("[Unit]\nWants=%s\n",
                                     path_name(cleaner_path(g->name)))));
    }
}

static void print_items(FILE *out, const char *key, const char *const first[],
                        const struct strings *more)
{
    struct strings all = {0};

    strings_append(&all, first);
    strings_add_all(&all, more);
    fprintf(out, "    %s:\n", key);
    for (unsigned i = 0; i < all.count; i++) {
        fprintf(out, "      - %s\n", compose_group_quote(all.items[i]));
    }
}

static void print_service(FILE *out, const struct project *p,
                          const char *service)
{
    const struct compose_group *g = &p->groups[group_index(p, service)];
    const struct container *c = container_of(p, service);
    const char *policy =
        json_string_value(compose_setting(p->compose, service, "restart"));
    const char *locks = kept_format("/run/" COMPOSE_RUNTIME "/%s", g->name);

    fprintf(out, "  \"%s\":\n    extends: {file: %s, service: \"%s\"}\n",
            service, compose_group_state_file(g), service);
    if (strings_has(&g->servers, service)) {
        fputs("    restart: \"no\"\n", out);
    } else if (policy != NULL && strcmp(policy, "always") == 0) {
        /* Otherwise Docker would start it on a standby after each boot. */
        fputs("    restart: unless-stopped\n", out);
    }
    if (c == NULL) {
        fprintf(out,
                "    volumes:\n      - {type: bind, source: %s, target: "
                "/.marmot-booted, read_only: true, bind: {create_host_path: "
                "false}}\n",
                compose_group_state_file(g));
        return;
    }
    fputs("    init: true\n", out);
    print_items(out, "volumes",
                WORDS(CONTAINER_INIT ":/sbin/docker-init:ro",
                      kept_format("%1$s:%1$s:ro", locks)),
                &c->volumes);
    print_items(out, "environment",
                WORDS(kept_format(UNIT_LOCK_VARIABLE "=%s/lock", locks)),
                &c->variables);
}

const char *project_override(const struct project *p)
{
    char *text;
    size_t size;
    FILE *out = drop_in_open(&text, &size);

    fputs(
        "# Do not edit it. Repeat marmot connect after you add or remove a\n"
        "# service, or add a docker-compose.override.yaml of your own.\n"
        "services:\n",
        out);
    for (unsigned i = 0; i < p->compose->services.count; i++) {
        print_service(out, p, p->compose->services.items[i]);
    }
    fclose(out);
    return kept(text);
}

/* ---- the steps of marmot connect ----------------------------------------- */

bool project_stop(const struct project *p)
{
    return p->compose == NULL || compose_command(p->compose, false, "stop");
}

static bool write_states(const struct project *p, bool runs)
{
    return compose_group_write_state(&p->groups[0], p->compose, runs) &&
           (p->groups[1].name == NULL ||
            compose_group_write_state(&p->groups[1], p->compose, runs));
}

/* A standby thereby gets all images. Docker would also start the old containers
 * after a reboot, without Marmot. */
bool project_create(const struct project *p)
{
    bool done;

    if (p->compose == NULL) {
        return true;
    }
    done = write_states(p, true) &&
           compose_command(p->compose, true, "up --no-start");
    return write_states(p, false) && done;
}

bool project_restore(const struct project *p)
{
    return p->running.count == 0 ||
           compose_command(p->compose, false,
                           kept_format("up -d --no-deps %s",
                                       strings_join(&p->running, " ")));
}
