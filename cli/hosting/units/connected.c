/* An application is connected once marmot connect has written its description,
 * a file that lists its units and paths (hosting/companion/application.h). The
 * list is built from all descriptions of the node, and then from the records of
 * version 1.0.0, which are grouped by service. A file that cannot be read is
 * skipped with a warning. */
#include "cli/hosting/units/connected.h"

#include <glob.h>
#include <string.h>

#include "base/path.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/peers.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/paths/app_path.h"
#include "hosting/contract/check_target.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

#define RECORD_PREFIX "/connect-"
#define RECORD_SUFFIX ".conf"

const char *connected_companion(const char *name)
{
    return kept_format(COMPANION_PREFIX "%s.service", name);
}

const char *connected_description(const char *name)
{
    char directory[PATH_MAX];

    application_directory(node_service_node()->config, directory);
    return kept_format("%s/%s", directory, name);
}

const char *connected_node_drop_in(const char *name)
{
    return kept_format("%s/application-%s.conf", node_service_node()->drop_ins,
                       name);
}

static struct connected *append(struct connected **first)
{
    while (*first != NULL) {
        first = &(*first)->next;
    }
    *first = kept_alloc(sizeof **first);
    return *first;
}

static void read_description(struct connected **first, const char *path)
{
    const char *name = path_name(path);
    struct failure failure = {0};
    struct application a;
    struct connected *c;

    if (!application_name_valid(name) || unit_is(name, ".new")) {
        return;
    }
    if (!application_read(&a, path, &failure)) {
        system_fail("warning: %s", failure.why);
        return;
    }
    (void)kept(a.text);
    c = append(first);
    c->description = a;
    c->is_singleton = application_count_singletons(&a) == a.n_units;
    for (unsigned i = 0; i < a.n_units; i++) {
        strings_add(&c->units, a.units[i].name);
    }
    for (unsigned i = 0; i < a.n_paths; i++) {
        strings_add(&c->paths, a.paths[i]);
    }
}

static struct connected *service_of_record(struct connected **first,
                                           const char *unit)
{
    struct connected *c = *first;

    while (c != NULL &&
           (connected_has_companion(c) || !strings_has(&c->units, unit))) {
        c = c->next;
    }
    if (c == NULL) {
        c = append(first);
        c->description.name = unit_stem(unit);
        strings_add(&c->units, unit);
    }
    return c;
}

/* A record is named connect-UNIT.conf, or connect-UNIT+NUMBER.conf. */
static void read_record(struct connected **first, const char *path)
{
    const char *text = kept(system_read_text(path));
    const char *file = strrchr(path, '/') + strlen(RECORD_PREFIX);
    char *unit =
        kept_format("%.*s", (int)(strlen(file) - strlen(RECORD_SUFFIX)), file);
    struct app_path p = {0};
    struct connected *c;

    if (text != NULL) {
        p.path = kept(settings_get(text, "X-MarmotPath", "/"));
        p.name = kept(settings_get(text, "X-MarmotName", ""));
    }
    unit[strcspn(unit, "+")] = '\0';
    if (p.path == NULL || p.name == NULL || !unit_is(unit, ".service")) {
        system_fail("warning: cannot read %s", path);
        return;
    }
    p.name = p.name[0] != '\0' ? p.name : NULL;
    c = service_of_record(first, unit);
    c->is_singleton = strstr(text, "\nX-MarmotSingleton=yes") != NULL;
    strings_add(&c->paths, app_path_text(p));
    strings_add(&c->records, kept_format("%s", path));
}

static void read_all(struct connected **first, const char *pattern,
                     void (*read)(struct connected **first, const char *path))
{
    glob_t found = {0};

    (void)glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        read(first, found.gl_pathv[i]);
    }
    globfree(&found);
}

struct connected *connected_list(void)
{
    struct connected *first = NULL;

    read_all(&first, connected_description("*"), read_description);
    read_all(&first,
             kept_format("%s" RECORD_PREFIX "*" RECORD_SUFFIX,
                         node_service_node()->drop_ins),
             read_record);
    return first;
}

const struct connected *connected_find(const struct connected *first,
                                       const char *word)
{
    const struct connected *named = NULL;

    for (const struct connected *c = first; c != NULL; c = c->next) {
        if (strings_has(&c->units, unit_with_suffix(word))) {
            return c;
        }
        if (named == NULL && strcmp(c->description.name, word) == 0) {
            named = c;
        }
    }
    return named;
}

bool connected_check_address(const struct application *a)
{
    struct check_target target;
    char peers[PATH_MAX];

    return a->check == NULL || !check_target_parse(a->check, &target) ||
           target.tcp.ip[0] == '\0' ||
           !host_node_setting(node_service_node(), "peers", peers) ||
           !peers_is_other(peers, target.tcp.ip) ||
           system_fail(
               "-check %s would check another host, because %s is the address "
               "of another member. Give marmot connect a check with localhost, "
               "or with that host's own address",
               a->check, target.tcp.ip);
}

struct strings connected_all_units(const struct connected *c)
{
    struct strings units = {0};

    if (connected_has_companion(c)) {
        strings_add(&units, connected_companion(c->description.name));
    }
    strings_add_all(&units, &c->units);
    return units;
}

struct strings connected_files(const struct connected *c)
{
    const char *name = c->description.name;
    struct strings files = {0};

    for (unsigned i = 0; i < c->units.count; i++) {
        strings_add(&files,
                    kept_format(UNIT_DROP_IN_FORMAT, c->units.items[i]));
    }
    for (unsigned i = 0; i < c->description.n_container_files; i++) {
        if (drop_in_has_mark(c->description.container_files[i])) {
            strings_add(&files, c->description.container_files[i]);
        }
    }
    if (connected_has_companion(c)) {
        strings_add(&files, kept_format(UNIT_DIRECTORY "/%s",
                                        connected_companion(name)));
        strings_add(&files, connected_node_drop_in(name));
        strings_add(&files, connected_description(name));
    }
    strings_add_all(&files, &c->records);
    return files;
}
