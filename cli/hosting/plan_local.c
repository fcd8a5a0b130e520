/* The part of a plan that separates connected databases from local ones
 * (vfs/client/guest_local.h). */
#include <string.h>

#include "base/connected_paths.h"
#include "base/json_fields.h"
#include "base/local_files.h"
#include "base/output.h"
#include "base/path.h"
#include "cli/commands.h"
#include "cli/hosting/plan.h"
#include "cli/hosting/units/data_directory.h"
#include "cli/hosting/units/local_state.h"
#include "cli/hosting/units/stored_samples.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "hosting/contract/mirror_control.h"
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

        if (top != NULL && path_is_within(path, top)) {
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

        if (seen != NULL && path_is_within(path, seen)) {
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

/* Returns where this host has a directory that the services see at `path`. */
static const char *on_host(const struct plan *p, const char *path)
{
    for (unsigned i = 0; i < p->service_count; i++) {
        const struct container *c = p->services[i].container;
        const json_t *mounts =
            c != NULL ? json_object_get(local_state_container(c), "Mounts")
                      : NULL;

        for (size_t k = 0; k < json_array_size(mounts); k++) {
            const json_t *mount = json_array_get(mounts, k);

            if (strcmp(field_text(mount, "Destination"), path) == 0) {
                return field_text(mount, "Source");
            }
        }
    }
    return path;
}

/* Returns the flags that would mirror the `names` in `directory`, but no code.
 * Beside code, only its name shows that a subdirectory has data. */
static const char *files_flags(const struct plan *p, const char *directory,
                               const char *names)
{
    struct strings programs =
        data_directory_programs(p->services, p->service_count);
    const char *source = on_host(p, directory);
    bool is_data = data_directory_may_mirror(source, &programs);
    struct strings entries = {0}, flags = {0};

    strings_add_split(&entries, names, ",");
    for (unsigned i = 0; i < entries.count; i++) {
        char *name = kept_format("/%s", entries.items[i] + (i > 0));
        char *last = name + strlen(name) - 1;

        if (*last != '/' && is_data) {
            return data_directory_flag(MIRROR_FLAG_FILES, directory);
        }
        if (*last == '/' &&
            (is_data || strstr("/attachments/data/files/media/storage/uploads/",
                               name) != NULL)) {
            *last = '\0';
            if (data_directory_may_mirror(kept_format("%s%s", source, name),
                                          &programs)) {
                strings_add(&flags, data_directory_flag(
                                        MIRROR_FLAG_FILES,
                                        kept_format("%s%s", directory, name)));
            }
        }
    }
    return strings_join(&flags, " ");
}

/* Returns false if the directory has been named before. */
static bool print_note(struct plan *p, const char *directory, const char *names,
                       const char *flags)
{
    const char *shown = kept(output_line(directory));

    if (strings_has(&p->reported, directory)) {
        return false;
    }
    strings_add(&p->reported, directory);
    if (strcmp(names, LOCAL_FILES_UNKNOWN) == 0) {
        printf("Note: could not tell in time whether %s has local files.\n",
               shown);
        return true;
    }
    printf("Note: %s has files that other hosts do not get: %s. ", shown,
           kept(output_line(names)));
    if (flags[0] == '\0') {
        puts("Do not mirror that directory, because it has code.");
    } else {
        printf("To mirror them, add %s%s.\n",
               p->is_singleton || call_has(p->call, "singleton")
                   ? ""
                   : "-singleton ",
               kept(output_line(flags)));
    }
    return true;
}

static bool report_places(struct plan *p, const struct stored_places *found,
                          const char *prefix, struct application *rest)
{
    bool has_note = false;

    for (unsigned i = 0; i < found->directories.count; i++) {
        const char *directory = found->directories.items[i];
        const char *file = found->files.items[i];

        has_note |=
            print_note(p, directory,
                       prefix != NULL ? kept_format("%s%s", prefix, file)
                                      : path_name(file),
                       data_directory_flag(MIRROR_FLAG_FILES, directory));
        if (rest->n_locals < APPLICATION_PATHS_MAX) {
            rest->locals[rest->n_locals++] = directory;
        }
    }
    return has_note;
}

/* What the application was seen to write comes first. The search of its setup
 * then covers the rest. */
void plan_report_local(struct plan *p)
{
    struct application *rest = kept_alloc(sizeof *rest);
    struct strings samples = stored_samples_read(false);
    struct stored_places places =
        stored_samples_judge(&p->application, p->services, p->service_count,
                             &(struct strings){0}, &samples);
    struct local_state found;
    bool has_note;

    *rest = p->application;
    has_note = report_places(p, &places, NULL, rest);
    places = stored_samples_of_links(rest, p->services, p->service_count);
    has_note |= report_places(p, &places, "the target of the link ", rest);
    found = local_state_find(rest, p->services, p->service_count);
    for (unsigned i = 0; i < found.directories.count; i++) {
        const char *directory = found.directories.items[i];

        has_note |= print_note(p, directory, found.names.items[i],
                               files_flags(p, directory, found.names.items[i]));
    }
    if (has_note) {
        puts(
            "If other hosts do not need a file or directory, or have their own "
            "copy, add -local PATH.");
    }
    for (unsigned i = 0; i < found.databases.count; i++) {
        if (!strings_has(&p->reported, found.databases.items[i])) {
            printf(
                "Warning: %s also uses the database %s, which is not "
                "replicated. Repeat the command with that path, or with "
                "-local PATH if other hosts do not need it.\n",
                found.writers.items[i], found.databases.items[i]);
        }
    }
    strings_add_all(&p->reported, &found.databases);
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
