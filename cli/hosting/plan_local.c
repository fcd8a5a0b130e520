/* The part of a plan that separates connected databases from local ones
 * (vfs/client/guest_local.h). */
#include <string.h>

#include "base/connected_paths.h"
#include "cli/commands.h"
#include "cli/hosting/plan.h"
#include "cli/hosting/units/local_state.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/user_path.h"

/* Returns `path` as the container sees it, or NULL. `c` is NULL for the host.
 */
static const char *seen_from(const struct container *c, const char *path)
{
    return c != NULL ? volumes_path_inside(c, path) : path;
}

const char *plan_paths_variable(const struct plan *p, const struct container *c)
{
    struct strings paths = p->paths;
    char *text;
    size_t size;
    FILE *out = drop_in_open(&text, &size);

    strings_add_all(&paths, &p->spelled);
    for (unsigned i = 0; i < paths.count; i++) {
        struct app_path path = app_path_parse(paths.items[i]);
        const char *seen = seen_from(c, path.path);

        if (seen != NULL) {
            connected_paths_print(out, seen, path.name == NULL);
        }
    }
    fclose(out);
    return kept_format(CONNECTED_PATHS_VARIABLE "=%s%s", kept(text),
                       size == 0 ? ":" : "");
}

static bool is_connected_in(const struct plan *p, const struct container *c,
                            const char *path)
{
    for (unsigned i = 0; i < p->paths.count; i++) {
        const char *top = seen_from(c, app_path_parse(p->paths.items[i]).path);

        if (top != NULL && app_path_is_below(path, top)) {
            return true;
        }
    }
    return false;
}

/* The companion sees a container's files at the mount points of its volumes. */
static void add_host_paths(const struct plan *p, const struct container *c,
                           const char *path, struct strings *all)
{
    for (unsigned i = 0; c != NULL && i < p->paths.count; i++) {
        const char *top = app_path_directory(app_path_parse(p->paths.items[i]));
        const char *seen = seen_from(c, top);

        if (seen != NULL && app_path_is_below(path, seen)) {
            strings_add(all, kept_format("%s%s", top, path + strlen(seen)));
        }
    }
}

/* The library reports resolved paths. A container's links are not known. */
static bool add_local(const struct plan *p, const char *word,
                      struct strings *all)
{
    char *path = kept_format("%s", word);
    bool is_connected = false;

    if (word[0] != '/') {
        return system_fail("-local %s: give an absolute path", word);
    }
    if (p->containers == NULL &&
        (path = user_path_resolve(word, &p->hosting.user)) == NULL) {
        return false;
    }
    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/';) {
        path[--len] = '\0';
    }
    strings_add(all, path);
    for (unsigned i = 0; i < p->service_count; i++) {
        is_connected |= is_connected_in(p, p->services[i].container, path);
        add_host_paths(p, p->services[i].container, path, all);
    }
    return !is_connected ||
           system_fail(
               "-local %s: that path is connected. To keep a file in a "
               "connected directory local, add db-exclude PATTERN to the "
               "configuration of every node",
               word);
}

bool plan_local(struct plan *p)
{
    const struct call *c = p->call;
    struct application *a = &p->application;
    struct strings all = {0};

    for (const struct connected *former = p->formers;
         former != NULL && call_has(c, "add"); former = former->next) {
        for (unsigned i = 0; i < former->description.n_locals; i++) {
            strings_add(&all, former->description.locals[i]);
        }
    }
    for (unsigned i = 0; i < c->flag_count; i++) {
        if (strcmp(c->flags[i].row->text.name, "local") == 0 &&
            !add_local(p, c->flags[i].value, &all)) {
            return false;
        }
    }
    if (all.count > APPLICATION_PATHS_MAX) {
        return system_fail(
            "an application can have at most %d local paths. Give -local their "
            "directory",
            APPLICATION_PATHS_MAX);
    }
    for (unsigned i = 0; i < all.count; i++) {
        a->locals[a->n_locals++] = all.items[i];
    }
    return true;
}

/* ---- the report ---------------------------------------------------------- */

/* Returns the flags that would mirror the `names` in `directory`. */
static const char *files_flags(const char *directory, const char *names)
{
    const char *comma = strchrnul(names, ',');

    return *comma == '\0' && comma[-1] == '/'
               ? kept_format("-files %s/%.*s", directory,
                             (int)(comma - names - 1), names)
               : kept_format("-files %s", directory);
}

static void report(struct plan *p, const struct local_state *found)
{
    bool has_note = false;

    for (unsigned i = 0; i < found->directories.count; i++) {
        const char *directory = found->directories.items[i];

        if (!strings_has(&p->reported, directory)) {
            printf(
                "Note: %s has files that other hosts do not get: %s. To mirror "
                "them, add %s%s.\n",
                directory, found->names.items[i],
                p->is_singleton || call_has(p->call, "singleton")
                    ? ""
                    : "-singleton ",
                files_flags(directory, found->names.items[i]));
            has_note = true;
        }
    }
    if (has_note) {
        puts(
            "If other hosts do not need a file or directory, or have their own "
            "copy, add -local PATH.");
    }
    for (unsigned i = 0; i < found->databases.count; i++) {
        if (!strings_has(&p->reported, found->databases.items[i])) {
            printf(
                "Warning: %s also uses the database %s, which is not "
                "replicated. Repeat the command with that path, or with "
                "-local PATH if other hosts do not need it.\n",
                found->writers.items[i], found->databases.items[i]);
        }
    }
    strings_add_all(&p->reported, &found->directories);
    strings_add_all(&p->reported, &found->databases);
}

void plan_report_local(struct plan *p)
{
    struct local_state found =
        local_state_find(&p->application, p->services, p->service_count);

    report(p, &found);
}

/* Without its volumes, a plan knows only the paths of the command line. */
void plan_preview_local(struct plan *p, const struct strings *words)
{
    struct application *a = &p->application;

    p->services = kept_alloc(p->units.count * sizeof *p->services);
    for (const struct container *c = p->containers; c != NULL; c = c->next) {
        p->services[p->service_count++] =
            (struct service){.name = c->unit, .container = c};
    }
    for (unsigned i = 0; i < words->count && i < APPLICATION_PATHS_MAX; i++) {
        /* Only the databases at or below the path are replicated. */
        a->paths[a->n_paths++] = app_path_parse(words->items[i]).path;
    }
    if (p->call->files->count <= MIRROR_FLAGS_MAX && plan_local(p)) {
        a->files = *p->call->files;
        plan_report_local(p);
    }
}
