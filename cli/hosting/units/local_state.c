#include "cli/hosting/units/local_state.h"

#include <string.h>
#include <sys/stat.h>

#include "base/json_fields.h"
#include "base/local_files.h"
#include "base/path.h"
#include "cli/hosting/paths/app_path.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/processes.h"
#include "cli/hosting/units/volumes.h"
#include "hosting/contract/mirror_control.h"
#include "vfs/shared/marker.h"

#define DIRECTORY_MS 2000u
#define NAMES_BYTES 256

struct survey {
    const struct application *application;
    const struct service *service;
    /* The replicated and mirrored paths, as the service sees them. */
    struct strings covered;
    struct strings searched; /* These directories of the host are done. */
    /* The present directory on the host, and in the service. */
    const char *source, *target;
    bool only_own; /* Only the files of the service's user count there. */
    struct local_state found;
};

static bool is_covered(const struct survey *s, const char *path)
{
    return local_files_covers(s->covered.items, s->covered.count, path) ||
           application_is_local(s->application, path);
}

/* A dry run has not translated the paths of a container. */
static void cover(struct survey *s, const char *text)
{
    const struct container *c = s->service->container;
    const char *path = app_path_parse(text).path;
    const char *inside = c != NULL ? volumes_path_inside(c, path) : NULL;

    strings_add(&s->covered, inside != NULL ? inside : path);
}

static void list_covered(struct survey *s)
{
    const struct application *a = s->application;

    s->covered = (struct strings){0};
    for (unsigned i = 0; i < a->n_paths; i++) {
        /* A connected directory replicates only its databases. */
        if (app_path_parse(a->paths[i]).name != NULL) {
            cover(s, a->paths[i]);
        }
    }
    for (unsigned i = 0; i < a->files.count; i++) {
        if (strcmp(a->files.list[i].name, MIRROR_FLAG_FILES) == 0) {
            cover(s, a->files.list[i].value);
        }
    }
}

static bool is_in_connected_directory(const struct survey *s, const char *path)
{
    const struct application *a = s->application;
    const struct container *c = s->service->container;

    for (unsigned i = 0; i < a->n_paths; i++) {
        struct app_path top = app_path_parse(a->paths[i]);
        const char *inside =
            c != NULL ? volumes_path_inside(c, top.path) : NULL;

        if (top.name == NULL &&
            local_files_covers(inside != NULL ? &inside : &top.path, 1, path)) {
            return true;
        }
    }
    return false;
}

/* ---- directories --------------------------------------------------------- */

static bool skips(void *arg, const char *path)
{
    const struct survey *s = arg;
    char seen[2 * PATH_MAX];
    struct stat st;

    snprintf(seen, sizeof seen, "%s%s", s->target, path + strlen(s->source));
    return is_covered(s, seen) || lstat(path, &st) != 0 ||
           (S_ISREG(st.st_mode) &&
            ((s->only_own && st.st_uid != s->service->user.uid) ||
             (is_in_connected_directory(s, seen) &&
              processes_is_database(path))));
}

static void search(struct survey *s, const char *source, const char *target)
{
    char names[NAMES_BYTES];

    if (local_files_covers(s->searched.items, s->searched.count, source) ||
        is_covered(s, target)) {
        strings_add(&s->covered, target);
        return;
    }
    s->source = source;
    s->target = target;
    local_files_list(source,
                     &(struct local_files_search){DIRECTORY_MS, skips, s},
                     names, sizeof names);
    strings_add(&s->searched, source);
    strings_add(&s->covered, target);
    if (names[0] != '\0') {
        strings_append(&s->found.directories, WORDS(target));
        strings_append(&s->found.names, WORDS(kept_format("%s", names)));
    }
}

/* A working directory also has the files that are installed with a program. */
static void search_unit(struct survey *s)
{
    const struct application *a = s->application;
    const struct unit *u = s->service->unit;
    const char *working =
        u->working_directory + strspn(u->working_directory, "!");
    struct strings states = unit_words(u->state_directory);

    s->only_own = false;
    for (unsigned i = 0; i < a->n_paths; i++) {
        struct app_path path = app_path_parse(a->paths[i]);

        if (!app_path_is_own(path)) {
            search(s, app_path_directory(path), app_path_directory(path));
        }
    }
    for (unsigned i = 0; i < states.count; i++) {
        const char *path = kept_format("/var/lib/%s", states.items[i]);

        search(s, path, path);
    }
    s->only_own = true;
    if (working[0] == '/' && working[1] != '\0') {
        search(s, working, working);
    }
}

static void search_volumes(struct survey *s, const json_t *mounts)
{
    s->only_own = false;
    for (size_t i = 0; i < json_array_size(mounts); i++) {
        const json_t *mount = json_array_get(mounts, i);

        if (field_is_true(mount, "RW") &&
            field_text(mount, "Source")[0] == '/') {
            search(s, field_text(mount, "Source"),
                   field_text(mount, "Destination"));
        }
    }
}

/* ---- open files ---------------------------------------------------------- */

static void add_open_file(struct survey *s, const char *path)
{
    const char *directory = kept_directory(path);

    strings_add(&s->covered, directory[1] != '\0' ? directory : path);
    strings_append(&s->found.directories, WORDS(directory));
    strings_append(&s->found.names, WORDS(path_name(path)));
}

/* `cgroup` is a text that the cgroups of the service's processes contain.
 * `connected` is s->covered before the search of the directories. */
static void search_processes(struct survey *s, const char *cgroup,
                             const struct strings *connected)
{
    struct strings pids = processes_in_cgroup(cgroup);

    for (const struct open_file *f = processes_open_files(&pids); f != NULL;
         f = f->next) {
        if (!f->is_writable ||
            application_declares_local(s->application, f->path)) {
            continue;
        }
        if (!processes_is_database(f->link)) {
            if (!is_covered(s, f->path) &&
                !local_files_is_disposable(f->path) &&
                local_files_includes(f->reachable)) {
                add_open_file(s, f->path);
            }
        } else if (!marker_is_beside(f->reachable) &&
                   !strings_has(connected, f->path) &&
                   !is_in_connected_directory(s, f->path) &&
                   !strings_has(&s->found.databases, f->path)) {
            strings_add(&s->found.databases, f->path);
            strings_append(&s->found.writers, WORDS(s->service->name));
        }
    }
}

/* ---- services ------------------------------------------------------------ */

const json_t *local_state_container(const struct container *c)
{
    struct strings argv = c->engine;
    const char *id;

    strings_append(
        &argv,
        WORDS("ps", "-aql",
              kept_format("--filter=label=PODMAN_SYSTEMD_UNIT=%s", c->unit)));
    id = c->project != NULL ? compose_container_id(c)
                            : kept(system_ask(NULL, argv.items));
    return id != NULL && id[0] != '\0'
               ? json_array_get(
                     container_ask(c, WORDS("container", "inspect", id)), 0)
               : NULL;
}

/* Only the existing container has the service's anonymous volumes. */
static void search_service(struct survey *s, const struct service *service)
{
    struct service own = *service;
    struct container container;
    const json_t *existing = NULL;
    struct strings connected;

    if (service->container != NULL) {
        container = *service->container;
        existing = local_state_container(&container);
        if (existing != NULL) {
            container.mounts = json_object_get(existing, "Mounts");
        }
        own.container = &container;
    }
    s->service = &own;
    list_covered(s);
    connected = s->covered;
    if (service->container == NULL) {
        search_unit(s);
    } else {
        search_volumes(s, container.mounts);
    }
    /* Docker runs a container outside its unit. */
    search_processes(s,
                     existing != NULL && container.project != NULL
                         ? field_text(existing, "Id")
                         : kept_format("/%s", service->name),
                     &connected);
    s->service = NULL;
}

struct local_state local_state_find(const struct application *a,
                                    const struct service *services,
                                    unsigned count)
{
    struct survey s = {.application = a};

    for (unsigned i = 0; i < count; i++) {
        search_service(&s, &services[i]);
    }
    return s.found;
}
