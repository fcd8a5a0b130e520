/* Inspects the containers of an application. Each image must exist on this
 * host, and its id counts toward the application's version. A running container
 * must have Marmot's files mounted, and must not fail its health check. If a
 * container of a Compose singleton runs without Marmot while no singleton unit
 * may run, it is stopped.
 *
 * The engines' commands are too expensive to run at every inspection. Compose
 * and Podman are therefore asked when their files have changed, and Docker is
 * asked through its socket. The memo (inspector.c) caches an array of the
 * application's containers, for at most 15 minutes:
 *
 *   unit     the index of its unit, or of the first one of its project
 *   image    the name of its image
 *   project  the directory of its Compose project, and `service` its name there
 *   named    whether `unit` is its own
 *   added    instead of the others: a service that marmot connect has not seen
 *   need     with `unit`: something else that a start needs
 * (inspector_docker.c) podman   the words that run Podman for Quadlet, `id` its
 * image's id, and `checked` whether it has a health check */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/json_fields.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/quadlet.h"
#include "hosting/systemd/drop_in.h"

#define LABEL "com.docker.compose."
#define PODMAN_IMAGES "/var/lib/containers/storage/*-images/images.json"
#define PODMAN_HEALTH \
    "/run/containers/storage/overlay-containers/%s/healthcheck.log"
/* A project can include files from other directories. */
#define MEMO_S 900

static unsigned unit_of(const json_t *entry)
{
    return (unsigned)field_integer(entry, "unit");
}

/* The name of an image can have values from private files, so only the journal
 * gets it. */
static void blame_image(struct inspector *i, const json_t *entry)
{
    const char *service = field_text(entry, "service");

    i->is_incomplete = true;
    system_fail("the image %s is missing", field_text(entry, "image"));
    system_fail(
        "the image of %s is missing, as after docker system prune. Pull or "
        "load it on that host",
        service[0] != '\0' ? service : i->units[unit_of(entry)].name);
    inspector_blame(i, unit_of(entry));
}

static void add_version(struct inspector *i, const char *id)
{
    i->version += XXH32(id, strlen(id), 0);
}

/* ---- Docker -------------------------------------------------------------- */

/* Returns all containers, or NULL. A connection to the socket would start a
 * Docker that someone has stopped. */
static json_t *list_containers(void)
{
    char *text;

    if (!system_exists("/run/docker.pid")) {
        const struct unit *u = unit_read("docker.service");

        if (u == NULL || (strcmp(u->load, "not-found") != 0 &&
                          strcmp(u->active, "active") != 0)) {
            return NULL;
        }
    }
    return inspector_ask_docker("GET", "/containers/json?all=1", &text) == 200
               ? kept_json(text)
               : NULL;
}

static bool has_release(const json_t *container)
{
    const json_t *mounts = json_object_get(container, "Mounts");

    for (size_t k = 0; k < json_array_size(mounts); k++) {
        if (strcmp(field_text(json_array_get(mounts, k), "Destination"),
                   INSTALL_PREFIX) == 0) {
            return true;
        }
    }
    return false;
}

static bool belongs_to(const json_t *container, const json_t *entry)
{
    const json_t *labels = json_object_get(container, "Labels");

    return json_equal(json_object_get(labels, LABEL "project.working_dir"),
                      json_object_get(entry, "project")) &&
           json_equal(json_object_get(labels, LABEL "service"),
                      json_object_get(entry, "service")) &&
           strcmp(field_text(labels, LABEL "oneoff"), "False") == 0;
}

/* docker compose --file starts a container without Marmot, also on a standby.
 */
static void check_container(struct inspector *i, const json_t *entry,
                            const json_t *container)
{
    const char *id = field_text(container, "Id");
    const char *state = field_text(container, "State");
    bool runs =
        strcmp(state, "running") == 0 || strcmp(state, "restarting") == 0;
    unsigned index = unit_of(entry);

    if (runs && has_release(container)) {
        inspector_add_part(i, index, field_text(entry, "service"), id);
    }
    if (!field_is_true(entry, "named")) {
        if (strcmp(i->units[index].active, "active") == 0) {
            inspector_check_staying(i, id);
        }
    } else if (!runs) {
        return;
    } else if (has_release(container)) {
        if (strstr(field_text(container, "Status"), "(unhealthy)") != NULL) {
            i->out->faults[index] = UNIT_FAULT_UNHEALTHY;
        }
    } else if (i->order->is_idle && i->application->units[index].singleton) {
        (void)inspector_ask_docker(
            "POST", kept_format("/containers/%s/stop", id), NULL);
    } else {
        i->out->faults[index] = UNIT_FAULT_LACKS_MARMOT;
    }
}

static void check_docker(struct inspector *i, const json_t *entry,
                         const json_t *containers)
{
    char *image;
    long status = inspector_ask_docker(
        "GET", kept_format("/images/%s/json", field_text(entry, "image")),
        &image);

    if (status == 200) {
        add_version(i, field_text(kept_json(image), "Id"));
    } else if (status == 404) {
        blame_image(i, entry);
    } else {
        inspector_doubt_docker(i);
    }
    for (size_t k = 0; k < json_array_size(containers); k++) {
        if (belongs_to(json_array_get(containers, k), entry)) {
            check_container(i, entry, json_array_get(containers, k));
        }
    }
}

static json_t *describe_service(const struct compose *p, const char *service,
                                unsigned index, bool is_named)
{
    const char *image = field_text(
        json_object_get(json_object_get(p->config, "services"), service),
        "image");

    if (image[0] == '\0') {
        image = kept_format("%s-%s", field_text(p->config, "name"), service);
    }
    return json_pack("{s:i, s:s, s:s, s:s, s:b}", "unit", (int)index, "image",
                     image, "project", p->directory, "service", service,
                     "named", is_named);
}

/* Marmot's file lists the other services that run with the application. Before
 * version 1.2.0 it had only the named ones, and no service extended another. */
static void describe_others(const struct inspector *i, const struct compose *p,
                            unsigned index, json_t *all)
{
    const char *own = kept(system_read_text(compose_path(p, p->own))), *service;
    json_t *settings, *need, *needs = inspector_list_needs(p);
    size_t k;

    json_array_foreach(needs, k, need)
    {
        json_object_set_new(need, "unit", json_integer(index));
        json_array_append(all, need);
    }
    json_object_foreach(json_object_get(p->config, "services"), service,
                        settings)
    {
        if (own != NULL &&
            strstr(own, kept_format("\n  \"%s\":", service)) != NULL &&
            !application_find_unit(i->application, compose_unit(p, service))) {
            json_array_append_new(all,
                                  describe_service(p, service, index, false));
        } else if (own != NULL && strstr(own, "\n    extends:") != NULL &&
                   strstr(own, kept_format("\n  \"%s\":", service)) == NULL) {
            json_array_append_new(all, json_pack("{s:s}", "added", service));
        }
    }
}

/* ---- Podman -------------------------------------------------------------- */

static struct strings podman(const json_t *entry, const char *const words[])
{
    const json_t *engine = json_object_get(entry, "podman");
    struct strings argv = {0};

    for (size_t k = 0; k < json_array_size(engine); k++) {
        strings_append(&argv,
                       WORDS(json_string_value(json_array_get(engine, k))));
    }
    strings_append(&argv, words);
    return argv;
}

/* quadlet_one_off() replaces the environment. */
static json_t *describe_quadlet(const struct container *c, unsigned index)
{
    char **variables = environ;
    struct strings argv = {0}, no_flags = {.items = (const char *[]){NULL}};
    json_t *engine = json_array();
    bool is_read = quadlet_one_off(c, true, &no_flags, &argv);

    environ = variables;
    if (!is_read || strings_has(&argv, "--rootfs")) {
        return is_read ? json_null() : NULL;
    }
    for (unsigned k = 0; k < c->engine.count; k++) {
        json_array_append_new(engine, json_string(c->engine.items[k]));
    }
    return json_pack("{s:i, s:s, s:o, s:b}", "unit", (int)index, "image",
                     argv.items[argv.count - 1], "podman", engine, "checked",
                     strstr(strings_join(&argv, " "), " --health-cmd") != NULL);
}

/* Returns false if Podman cannot tell. Sets `id` to "" for a missing image. */
static bool find_image(json_t *entry)
{
    const char *name = field_text(entry, "image"), *said;
    const json_t *image = json_array_get(
        kept_json(system_ask(
            NULL, podman(entry, WORDS("image", "inspect", name)).items)),
        0);
    struct strings argv = {0};

    json_object_set_new(entry, "id", json_string(field_text(image, "Id")));
    if (json_object_get(image, "Healthcheck") != NULL) {
        json_object_set_new(entry, "checked", json_true());
    }
    if (image != NULL) {
        return true;
    }
    strings_append(&argv, WORDS("sh", "-c", "\"$@\"; echo $?", "-"));
    strings_append(&argv, podman(entry, WORDS("image", "exists", name)).items);
    said = kept(system_ask(NULL, argv.items));
    return (said != NULL && strcmp(said, "1") == 0) ||
           system_fail(
               "Podman does not answer, so the application's images cannot be "
               "checked. Try podman images on that host");
}

/* The unit's main process is conmon, and its child is in the container. */
static bool lacks_release(const struct unit *u)
{
    const char *children = kept(
        system_read_text(kept_format("/proc/%1$s/task/%1$s/children", u->pid)));
    const char *root =
        kept_format("/proc/%d/root", children != NULL ? atoi(children) : 0);

    return !system_exists(kept_format("%s" INSTALL_PREFIX, root)) &&
           system_exists(kept_format("%s/.", root));
}

/* Returns false if Podman's own record shows that the container is not
 * unhealthy. The option -c of conmon has the container's id. */
static bool may_be_unhealthy(const struct unit *u)
{
    FILE *words = fopen(kept_format("/proc/%s/cmdline", u->pid), "re");
    const char *record = NULL;
    bool is_id = false;
    char *word = NULL;
    size_t size = 0;

    if (words == NULL) {
        return true;
    }
    while (record == NULL && getdelim(&word, &size, '\0', words) > 0) {
        if (is_id) {
            record = kept(system_read_text(kept_format(PODMAN_HEALTH, word)));
        }
        is_id = strcmp(word, "-c") == 0;
    }
    free(word);
    fclose(words);
    return record == NULL || strstr(record, "unhealthy") != NULL;
}

static void check_podman(struct inspector *i, json_t *entry)
{
    unsigned index = unit_of(entry);
    const struct unit *u = &i->units[index];
    json_int_t stamp = inspector_stamp(PODMAN_IMAGES);
    const char *unhealthy;

    if (stamp == 0 || stamp != field_integer(entry, "stamp")) {
        if (!find_image(entry)) {
            inspector_doubt(i);
            return;
        }
        json_object_set_new(entry, "stamp", json_integer(stamp));
    }
    add_version(i, field_text(entry, "id"));
    if (field_text(entry, "id")[0] == '\0') {
        blame_image(i, entry);
    }
    if (strcmp(u->active, "active") != 0) {
        return;
    }
    if (lacks_release(u)) {
        i->out->faults[index] = UNIT_FAULT_LACKS_MARMOT;
    } else if (field_is_true(entry, "checked") && may_be_unhealthy(u)) {
        unhealthy = kept(system_ask(
            NULL,
            podman(entry,
                   WORDS("ps", "-q", "--filter=health=unhealthy",
                         kept_format("--filter=label=PODMAN_SYSTEMD_UNIT=%s",
                                     u->name)))
                .items));
        if (unhealthy != NULL && unhealthy[0] != '\0') {
            i->out->faults[index] = UNIT_FAULT_UNHEALTHY;
        }
    }
}

/* ---- the application's containers ---------------------------------------- */

/* Returns NULL after it has recorded a problem. */
static json_t *describe_all(struct inspector *i)
{
    struct compose *project = NULL;
    json_t *all = json_array();

    for (unsigned k = 0; k < i->application->n_units; k++) {
        bool is_first = project == NULL;
        struct container *c;
        json_t *entry = NULL;

        if (!inspector_is_container(&i->units[k]) ||
            strcmp(i->units[k].load, "loaded") != 0) {
            continue;
        }
        if (container_find(&i->units[k], &project, &c)) {
            entry = c->project != NULL
                        ? describe_service(project, c->service, k, true)
                        : describe_quadlet(c, k);
        }
        if (entry == NULL) {
            system_fail("%s could not start: %s", i->units[k].name,
                        system_last_failure());
            inspector_blame(i, k);
            return NULL;
        }
        json_array_append_new(all, entry);
        if (is_first && project != NULL) {
            describe_others(i, project, k, all);
        }
    }
    return all;
}

/* Returns the directory of the application's Compose project, or NULL. */
static const char *project_directory(const struct inspector *i)
{
    for (unsigned k = 0; k < i->application->n_units; k++) {
        if (compose_is_unit(i->units[k].name) &&
            i->units[k].working_directory[0] == '/') {
            return i->units[k].working_directory;
        }
    }
    return NULL;
}

static const json_t *known_containers(struct inspector *i, const char *project)
{
    json_int_t stamp = inspector_stamp(LOAD_STAMP) + time(NULL) / MEMO_S;

    if (project != NULL) {
        stamp +=
            inspector_stamp(kept_format("%s/{.,.env,*.env,*.y*ml}", project));
    }
    if (stamp != field_integer(i->memo, "stamp") || i->order->is_drill) {
        json_t *all = describe_all(i);

        json_object_set_new(i->memo, "containers",
                            all != NULL ? all : json_null());
        json_object_set_new(i->memo, "stamp",
                            json_integer(all != NULL ? stamp : 0));
        i->is_incomplete |= all == NULL;
    }
    return json_object_get(i->memo, "containers");
}

void inspector_check_containers(struct inspector *i)
{
    const char *project = project_directory(i);
    const json_t *containers = project != NULL ? list_containers() : NULL, *all;

    if (project != NULL && containers == NULL) {
        inspector_doubt_docker(i);
        return;
    }
    all = known_containers(i, project);
    for (size_t k = 0; k < json_array_size(all); k++) {
        json_t *entry = json_array_get(all, k);

        if (json_object_get(entry, "podman") != NULL) {
            check_podman(i, entry);
        } else if (json_object_get(entry, "project") != NULL) {
            check_docker(i, entry, containers);
        } else if (json_object_get(entry, "need") != NULL) {
            inspector_check_need(i, entry, unit_of(entry));
        } else if (json_object_get(entry, "added") != NULL) {
            system_fail(
                "the project has the new service %s, which lacks Marmot and "
                "can start on a standby. Repeat marmot connect on that host",
                field_text(entry, "added"));
            inspector_warn(i);
        }
    }
}
