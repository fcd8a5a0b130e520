/* An edit is a path with its new content and its former content, so the same
 * list can be applied in order and reverted in reverse order. The list has:
 *
 * 1. The removal of the drop-ins of units that leave the application.
 * 2. The application's description (hosting/companion/application.h).
 * 3. The companion's unit, a drop-in for each of the application's units, and
 *    the files for its containers.
 * 4. A drop-in that lets the node's unit write the application's directories.
 * 5. The removal of all other files of the applications that the plan replaces.
 *
 * Units that leave are disabled before the edits. The companion and the units
 * of Compose services are enabled after them. */
#include "cli/hosting/edits.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/compose.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

struct draft {
    FILE *out;
    char *text;
    size_t size;
};

static void begin(struct draft *d)
{
    d->out = drop_in_open(&d->text, &d->size);
    fputs(DROP_IN_HEADER, d->out);
}

static const char *end(struct draft *d)
{
    fclose(d->out);
    return kept(d->text);
}

static const char *description(const struct plan *p)
{
    struct draft d;

    begin(&d);
    application_print(&p->application, d.out);
    return end(&d);
}

static const char *companion(const struct plan *p)
{
    struct draft d;

    begin(&d);
    application_print_companion(&p->application, install_program(),
                                connected_description(p->application.name),
                                node_service_node()->unit, d.out);
    return end(&d);
}

/* With Wants= on the node, a restarting service would start the node while a
 * command moves its files. */
static const char *drop_in(const struct plan *p,
                           const struct application_unit *unit)
{
    struct draft d;

    begin(&d);
    application_print_drop_in(&p->application, unit, d.out);
    for (unsigned i = 0; i < p->service_count; i++) {
        if (strcmp(p->services[i].name, unit->name) == 0) {
            fprintf(d.out, "\n[Unit]\nAfter=%s\n\n%s",
                    node_service_node()->unit, p->services[i].settings);
        }
    }
    return end(&d);
}

/* The node does not require a mount. It reports a missing path, keeps voting,
 * and serves the path as soon as that appears. */
static void print_mounts(FILE *out, const struct plan *p,
                         const struct strings *directories)
{
    struct strings mounts = {0};

    for (unsigned i = 0; i < directories->count; i++) {
        const char *mount = unit_mounting(directories->items[i]);

        if (mount != NULL) {
            strings_add(&mounts, mount);
        }
    }
    for (unsigned i = 0; i < p->container_paths.count; i++) {
        if (unit_is(p->container_paths.items[i], ".mount")) {
            strings_add(&mounts, path_name(p->container_paths.items[i]));
        }
    }
    fputs("[Unit]\n", out);
    for (unsigned i = 0; i < mounts.count; i++) {
        fprintf(out, "Wants=%1$s\nAfter=%1$s\n", mounts.items[i]);
    }
}

static const char *node_drop_in(const struct plan *p)
{
    const struct account *user = &p->hosting.user;
    struct strings directories = {0};
    struct draft d;

    for (unsigned i = 0; i < p->hosting.count; i++) {
        if (!app_path_is_own(p->hosting.paths[i].path)) {
            strings_add(&directories,
                        app_path_directory(p->hosting.paths[i].path));
        }
    }
    begin(&d);
    print_mounts(d.out, p, &directories);
    fputs("\n[Service]\n", d.out);
    for (unsigned i = 0; i < directories.count; i++) {
        fprintf(d.out, "ReadWritePaths=%s\n",
                kept(drop_in_quote(kept_format("-%s", directories.items[i]),
                                   false)));
    }
    for (unsigned i = 0; i < user->group_count; i++) {
        fprintf(d.out, "SupplementaryGroups=%u\n", (unsigned)user->groups[i]);
    }
    return end(&d);
}

static bool has_path(const struct edits *e, const char *path)
{
    for (unsigned i = 0; i < e->count; i++) {
        if (strcmp(e->all[i].path, path) == 0) {
            return true;
        }
    }
    return false;
}

static void add(struct edits *e, const char *path, const char *text)
{
    if (!has_path(e, path)) {
        e->all[e->count++] = (struct edit){.path = path, .text = text};
    }
}

/* A repetition finds a unit through the description, so that file is written
 * after the omitted units are done with, and before the others change. */
static void add_files(struct edits *e, const struct plan *p)
{
    const struct application *a = &p->application;
    struct strings omitted = strings_without(&p->former_units, &p->units),
                   old = {0};

    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        struct strings files = connected_files(c);

        strings_add_all(&old, &files);
    }
    e->all = kept_alloc((old.count + a->n_units + a->n_container_files + 3) *
                        sizeof *e->all);
    for (unsigned i = 0; i < omitted.count; i++) {
        add(e, kept_format(UNIT_DROP_IN_FORMAT, omitted.items[i]), NULL);
    }
    add(e, connected_description(a->name), description(p));
    add(e, kept_format(UNIT_DIRECTORY "/%s", connected_companion(a->name)),
        companion(p));
    for (unsigned i = 0; i < a->n_units; i++) {
        add(e, kept_format(UNIT_DROP_IN_FORMAT, a->units[i].name),
            drop_in(p, &a->units[i]));
    }
    for (unsigned i = 0; i < p->container_paths.count; i++) {
        add(e, p->container_paths.items[i], p->container_texts.items[i]);
    }
    add(e, connected_node_drop_in(a->name), node_drop_in(p));
    for (unsigned i = 0; i < old.count; i++) {
        add(e, old.items[i], NULL);
    }
}

static bool add_units(struct edits *e, const struct plan *p)
{
    struct strings own = {0}, enabled = {0}, omitted = {0};

    strings_add(&own, connected_companion(p->application.name));
    for (const struct container *c = p->containers; c != NULL; c = c->next) {
        if (c->project != NULL) {
            strings_add(&own, c->unit);
        }
    }
    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        struct strings all = connected_all_units(c);

        strings_add_all(&omitted, &all);
    }
    omitted = strings_without(&omitted, &p->units);
    omitted = strings_without(&omitted, &own);
    if (!unit_select(&own, unit_is_enabled, &enabled)) {
        return false;
    }
    e->enabled = strings_without(&own, &enabled);
    return unit_select(&omitted, unit_is_enabled, &e->disabled);
}

bool edits_init(struct edits *e, const struct plan *p)
{
    *e = (struct edits){0};
    add_files(e, p);
    for (struct edit *edit = e->all; edit < e->all + e->count; edit++) {
        char *former = system_read_text(edit->path);

        if (former == NULL && errno != ENOENT && errno != ENOTDIR) {
            return system_fail("cannot read %s: %s", edit->path,
                               strerror(errno));
        }
        edit->former = kept(former);
    }
    return add_units(e, p);
}

bool edits_change_units(const struct edits *e)
{
    for (const struct edit *edit = e->all; edit < e->all + e->count; edit++) {
        bool is_same = edit->text == NULL || edit->former == NULL
                           ? edit->text == edit->former
                           : strcmp(edit->text, edit->former) == 0;

        if (!is_same &&
            !path_is_within(edit->path, node_service_node()->drop_ins)) {
            return true;
        }
    }
    return e->disabled.count > 0;
}

/* Marmot has only two lines in the .env of a Compose project. */
static bool is_shared(const char *path)
{
    return strcmp(path_name(path), ".env") == 0;
}

static bool remove_own_part(const char *path)
{
    const char *text = is_shared(path) ? kept(system_read_text(path)) : "";

    if (text == NULL) {
        return errno == ENOENT ||
               system_fail("cannot read %s: %s", path, strerror(errno));
    }
    text = compose_env_without_own(text);
    return text[0] != '\0' ? system_rewrite(path, text) : system_remove(path);
}

bool edits_remove(const char *path)
{
    const char *directory = kept_directory(path);
    bool done = remove_own_part(path);

    if (!system_is_dry_run() && strcmp(directory, UNIT_DIRECTORY) != 0) {
        (void)rmdir(directory);
    }
    return done;
}

static bool set(const char *path, const char *text)
{
    return text == NULL      ? edits_remove(path)
           : is_shared(path) ? system_rewrite(path, text)
                             : system_write(path, text);
}

bool edits_apply(const struct edits *e)
{
    bool done = unit_command("-q --no-reload disable", &e->disabled);

    for (unsigned i = 0; done && i < e->count; i++) {
        done = set(e->all[i].path, e->all[i].text);
    }
    return done && unit_command("-q --no-reload enable", &e->enabled);
}

bool edits_revert(const struct edits *e)
{
    struct strings enabled = {0};
    bool done = unit_select(&e->enabled, unit_is_enabled, &enabled) &&
                unit_command("-q --no-reload disable", &enabled);

    for (unsigned i = e->count; done && i-- > 0;) {
        done = set(e->all[i].path, e->all[i].former);
    }
    return done && unit_command("-q --no-reload enable", &e->disabled);
}
