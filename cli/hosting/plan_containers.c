/* The part of a plan for services that run in containers (units/container.h).
 *
 * 1. Find the units that run a container of Docker Compose or Quadlet.
 * 2. Inspect each container to learn its mounts. A volume is connected if it
 *    has a database path or a -files directory. Other services of the Compose
 *    project that can write such a volume get Marmot too.
 * 3. Translate those paths into paths at which the node reaches the volumes
 *    (units/volumes.h).
 * 4. Compose the files to write: Compose's override file and units, the files
 *    for Quadlet, and the volumes' mount units. The plan fails if one of them
 *    exists and does not belong to an application that the plan replaces.
 *
 * A dry run starts no container, so it can show only a part of this. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/hosting/plan.h"
#include "cli/hosting/units/privileges.h"
#include "cli/hosting/units/quadlet.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

bool plan_find_containers(struct plan *p)
{
    struct container **next = &p->containers;
    bool has_compose = false;

    for (unsigned i = 0; i < p->units.count; i++) {
        const struct unit *u;

        if (!unit_is(p->units.items[i], ".service")) {
            continue;
        }
        u = unit_read(p->units.items[i]);
        if (u == NULL || !container_find(u, &p->compose, next)) {
            return false;
        }
        p->has_programs = p->has_programs || *next == NULL;
        has_compose = has_compose || compose_is_unit(p->units.items[i]);
        next = *next != NULL ? &(*next)->next : next;
    }
    return has_compose || p->compose == NULL ||
           system_fail(
               "-compose needs a service of the project. Write its name "
               "without a suffix");
}

/* ---- paths --------------------------------------------------------------- */

/* `word` is PATH or NAME=PATH. */
static bool translate(const struct plan *p, struct volumes *v,
                      const char **word)
{
    struct app_path given = app_path_parse(*word);
    const char *path;

    if (!volumes_translate(v, given.path, &path)) {
        return false;
    }
    if (path != NULL) {
        *word = app_path_text((struct app_path){path, given.name});
    }
    return path != NULL || p->has_programs ||
           system_fail(
               "%s is not on a volume of the container. Give the path that "
               "the application uses in the container, and put its directory "
               "on a named volume or a bind mount. If another service has it, "
               "name that service too",
               given.path);
}

static bool translate_all(const struct plan *p, struct volumes *v,
                          struct strings *words)
{
    struct mirror_flags *files = p->call->files;
    bool done = true;

    for (unsigned i = 0; done && i < words->count; i++) {
        done = translate(p, v, &words->items[i]);
    }
    for (unsigned i = 0; done && i < files->count && i < MIRROR_FLAGS_MAX;
         i++) {
        done = strcmp(files->list[i].name, MIRROR_FLAG_FILES) != 0 ||
               translate(p, v, &files->list[i].value);
    }
    return done;
}

/* ---- files --------------------------------------------------------------- */

static struct strings former_files(const struct plan *p)
{
    struct strings files = {0};

    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        struct strings own = connected_files(c);

        strings_add_all(&files, &own);
    }
    return files;
}

static void add_file(struct plan *p, const char *path, const char *text)
{
    if (!strings_has(&p->container_paths, path)) {
        strings_append(&p->container_paths, WORDS(path));
        strings_append(&p->container_texts, WORDS(text));
    }
}

static bool add_own_file(struct plan *p, const struct strings *formers,
                         const char *path, const char *text)
{
    add_file(p, path, kept_format(DROP_IN_HEADER "%s", text));
    if (!system_exists(path) || strings_has(formers, path)) {
        return true;
    }
    return drop_in_has_mark(path)
               ? system_fail(
                     "%s belongs to another connected application. Name all "
                     "services of a project in one command. If you have copied "
                     "the file from another host, delete it",
                     path)
               : system_fail("marmot connect did not write %s. Move it away",
                             path);
}

static bool add_project(struct plan *p, const struct strings *formers)
{
    const struct compose *project = p->compose;
    const char *env = kept_format("%s/.env", project->directory);
    struct strings paths = {0}, texts = {0};
    struct stat st;

    strings_add(&paths, compose_path(project, project->own));
    strings_add(&texts, project_override(&p->project));
    project_add_units(&p->project, &paths, &texts);
    for (unsigned i = 0; i < paths.count; i++) {
        if (!add_own_file(p, formers, paths.items[i], texts.items[i])) {
            return false;
        }
    }
    if (project->env == NULL) {
        return true;
    }
    add_file(p, env, project->env);
    return lstat(env, &st) != 0 || !S_ISLNK(st.st_mode) ||
           system_fail(
               "%s is a symbolic link, so Marmot cannot list its file there. "
               "Replace the link with a file",
               env);
}

/* A former volume stays mounted, because the plan may keep its paths. */
static bool add_files(struct plan *p, const struct volumes *v)
{
    struct strings formers = former_files(p);
    bool done = p->compose == NULL || add_project(p, &formers);

    for (const struct container *c = p->containers; done && c; c = c->next) {
        done = c->project != NULL ||
               add_own_file(p, &formers, quadlet_path(c), quadlet_text(c));
    }
    for (unsigned i = 0; done && i < v->paths.count; i++) {
        done = add_own_file(p, &formers, v->paths.items[i], v->texts.items[i]);
    }
    for (unsigned i = 0; i < formers.count; i++) {
        const char *text = kept(system_read_text(formers.items[i]));

        if ((unit_is(formers.items[i], ".mount") ||
             strstr(formers.items[i], ".mount.d/") != NULL) &&
            text != NULL) {
            add_file(p, formers.items[i], text);
        }
    }
    return done;
}

/* Finds the connected volumes, and the services that can write them. A word
 * that names a unit is in no volume. */
static void find_volumes(struct plan *p)
{
    const struct call *c = p->call;
    struct strings formers = former_files(p);

    p->volumes = (struct volumes){.application = p->application.name,
                                  .node = &p->hosting.user,
                                  .containers = p->containers};
    for (int i = 0; i < c->argc; i++) {
        if (strchr(c->argv[i], '/') != NULL) {
            volumes_note(&p->volumes, app_path_parse(c->argv[i]).path);
        }
    }
    for (unsigned i = 0; i < c->files->count && i < MIRROR_FLAGS_MAX; i++) {
        if (strcmp(c->files->list[i].name, MIRROR_FLAG_FILES) == 0) {
            volumes_note(&p->volumes,
                         app_path_parse(c->files->list[i].value).path);
        }
    }
    for (unsigned i = 0; i < formers.count; i++) {
        volumes_note_unit(&p->volumes, formers.items[i]);
    }
    if (p->compose != NULL) {
        p->project = (struct project){.compose = p->compose,
                                      .named = p->containers,
                                      .sources = p->volumes.sources};
        project_find_writers(&p->project);
    }
}

static void report_containers(const struct plan *p)
{
    if (p->compose != NULL) {
        project_print(&p->project);
    }
    for (const struct container *c = p->containers; c != NULL; c = c->next) {
        privileges_report(c);
    }
    for (const struct container *c = p->project.writers; c; c = c->next) {
        privileges_report(c);
    }
}

bool plan_containers(struct plan *p, struct strings *words)
{
    for (struct container *c = p->containers; c != NULL; c = c->next) {
        if (!container_inspect(c)) {
            return false;
        }
    }
    find_volumes(p);
    if ((p->containers != NULL && !translate_all(p, &p->volumes, words)) ||
        (p->compose != NULL && !project_plan(&p->project, &p->application))) {
        return false;
    }
    report_containers(p);
    return true;
}

bool plan_container_files(struct plan *p)
{
    for (struct container *c = p->containers; c != NULL; c = c->next) {
        strings_add(&c->variables, plan_paths_variable(p, c));
    }
    for (struct container *c = p->project.writers; c != NULL; c = c->next) {
        strings_add(&c->variables, plan_paths_variable(p, c));
    }
    return add_files(p, &p->volumes);
}

bool plan_check_volumes(const struct plan *p)
{
    return p->compose == NULL ||
           !(p->is_singleton || call_has(p->call, "singleton")) ||
           project_check_volumes(&p->project, &p->application);
}

void plan_preview_containers(struct plan *p)
{
    for (struct container *c = p->containers; c != NULL; c = c->next) {
        c->mounts = c->project ? project_mounts(c->project, c->service) : NULL;
    }
    find_volumes(p);
    report_containers(p);
    for (const struct container *c = p->containers; c != NULL; c = c->next) {
        printf("Would run a second container of %s to find its volumes\n",
               c->project != NULL ? c->service : c->unit);
        printf("Would write %s\n",
               c->project != NULL ? kept_format(UNIT_DIRECTORY "/%s", c->unit)
                                  : quadlet_path(c));
    }
    if (p->compose != NULL) {
        printf("Would write %s/%s\n", p->compose->directory, p->compose->own);
    }
    if (p->compose != NULL && p->compose->env != NULL) {
        printf("Would set COMPOSE_FILE in %s/.env\n", p->compose->directory);
    }
    puts(
        "The other steps are those for any service. They depend on the "
        "volumes, so a dry run cannot list them.");
}
