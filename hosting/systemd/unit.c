#include "hosting/systemd/unit.h"

#include <ctype.h>
#include <errno.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "hosting/systemd/drop_in.h"

bool unit_is(const char *unit, const char *suffix)
{
    const char *dot = strrchr(unit, '.');

    return dot != NULL && strcmp(dot, suffix) == 0;
}

const char *unit_with_suffix(const char *word)
{
    return unit_is(word, ".service") || unit_is(word, ".timer") ||
                   unit_is(word, ".socket") || unit_is(word, ".path")
               ? word
               : kept_format("%s.service", word);
}

const char *unit_stem(const char *unit)
{
    return kept_format("%.*s", (int)(strrchr(unit, '.') - unit), unit);
}

const char *unit_of_mount(const char *path)
{
    const char *name = "";

    for (const char *at = path + 1; *at != '\0'; at++) {
        bool is_plain = isalnum((unsigned char)*at) ||
                        strchr(at == path + 1 ? ":_" : ":_./", *at) != NULL;

        name = is_plain ? kept_format("%s%c", name, *at == '/' ? '-' : *at)
                        : kept_format("%s\\x%02x", name, (unsigned char)*at);
    }
    return kept_format("%s.mount", name);
}

const char *unit_mounting(const char *path)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    const char *point = "/";

    for (const struct mntent *m;
         table != NULL && (m = getmntent(table)) != NULL;) {
        if (strlen(m->mnt_dir) > strlen(point) &&
            path_is_within(path, m->mnt_dir)) {
            point = kept_format("%s", m->mnt_dir);
        }
    }
    if (table != NULL) {
        endmntent(table);
    }
    return point[1] != '\0' ? unit_of_mount(point) : NULL;
}

#define PROPERTY_NAME(field, property) "," property

const struct unit *unit_read_all(const struct strings *names)
{
    static const char properties[] = UNIT_PROPERTIES(PROPERTY_NAME);
    struct unit *all = kept_alloc(names->count * sizeof *all);
    struct strings argv = {0};
    char *text;

    strings_append(&argv,
                   WORDS("systemctl", "show", "-p", properties + 1, "--"));
    strings_append(&argv, names->items);
    text = kept(system_ask(NULL, argv.items));
    for (unsigned i = 0; i < names->count; i++) {
        if (!properties_parse(&text, &all[i])) {
            system_fail(
                "cannot read the unit %1$s from systemd. Check that systemctl "
                "show %1$s works, and try again",
                names->items[i]);
            return NULL;
        }
        all[i].name = names->items[i];
    }
    return all;
}

const struct unit *unit_read(const char *name)
{
    struct strings names = {0};

    strings_add(&names, name);
    return unit_read_all(&names);
}

const char *unit_manager_property(const char *name)
{
    const char *value = kept(
        system_ask(NULL, WORDS("systemctl", "show", "--value", "-p", name)));

    if (value == NULL) {
        system_fail(
            "systemd does not answer. Check that systemctl show works, and try "
            "again");
    }
    return value;
}

struct strings unit_words(const char *value)
{
    size_t size = strlen(value) + 1;
    char *word = kept_alloc(size);
    struct strings words = {0};

    while (properties_next_word(&value, word, size)) {
        if (word[0] != '\0') {
            strings_add(&words, kept_format("%s", word));
        }
    }
    return words;
}

bool unit_is_active(const struct unit *u)
{
    return strcmp(u->active, "active") == 0 ||
           strcmp(u->active, "activating") == 0 ||
           strcmp(u->active, "reloading") == 0;
}

bool unit_is_enabled(const struct unit *u)
{
    return strcmp(u->file_state, "enabled") == 0;
}

bool unit_select(const struct strings *units,
                 bool (*test)(const struct unit *u), struct strings *out)
{
    for (unsigned i = 0; i < units->count; i++) {
        const struct unit *u = unit_read(units->items[i]);

        if (u == NULL) {
            return false;
        }
        if (test(u)) {
            strings_add(out, u->name);
        }
    }
    return true;
}

const char *unit_lines(const struct unit *service)
{
    const char *own = kept_format(UNIT_DROP_IN_FORMAT, service->name),
               *lines = "";
    struct strings files = {0}, drop_ins = unit_words(service->drop_ins);

    strings_add_split(&files, service->fragment, "\n");
    strings_add_all(&files, &drop_ins);
    files = strings_without(&files, &(struct strings){&own, 1});
    for (unsigned i = 0; i < files.count; i++) {
        char *text = system_read_text(files.items[i]);

        if (text == NULL) {
            system_fail(
                "cannot read %s: %s. If you have removed it, run systemctl "
                "daemon-reload",
                files.items[i], strerror(errno));
            return NULL;
        }
        lines = kept(drop_in_collect(lines, kept(text)));
    }
    return lines;
}

bool unit_command(const char *words, const struct strings *units)
{
    struct strings argv = {0};

    strings_add(&argv, "systemctl");
    strings_add_split(&argv, words, " ");
    strings_add_all(&argv, units);
    return units->count == 0 || system_run(NULL, argv.items);
}

/* The command fails for a unit that systemd has unloaded. */
void unit_reset_failed(const struct strings *units)
{
    struct strings argv = {0};

    strings_add_split(&argv, "sh,-c,systemctl reset-failed \"$@\" 2>&1,-", ",");
    strings_add_all(&argv, units);
    if (units->count > 0 && !system_is_dry_run()) {
        free(system_ask(NULL, argv.items));
    }
}
