#include "cli/setup/unit.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/interception.h"
#include "base/out_of_memory.h"
#include "base/program_file.h"
#include "cli/library.h"
#include "cli/setup/drop_in.h"
#include "cli/setup/install.h"
#include "cli/setup/node_service.h"

#define SUFFIX ".service"
/* A program that cannot use its database usually exits within this time. */
#define SETTLE_S 2u

static bool ends_with(const char *word, const char *suffix)
{
    const char *dot = strrchr(word, '.');

    return dot != NULL && strcmp(dot, suffix) == 0;
}

bool unit_init(struct unit *u, const char *word)
{
    size_t len = strlen(word);
    bool has_suffix = ends_with(word, SUFFIX);

    if (!system_is_plain(word) || strpbrk(word, "/*?[") != NULL ||
        len + sizeof SUFFIX > sizeof u->name) {
        return system_fail("%s is not the name of a systemd service", word);
    }
    if (ends_with(word, ".timer") || ends_with(word, ".socket")) {
        return system_fail("name the service that %s starts", word);
    }
    snprintf(u->name, sizeof u->name, "%s%s", word, has_suffix ? "" : SUFFIX);
    snprintf(u->drop_in, sizeof u->drop_in,
             "/etc/systemd/system/%s.d/zz-marmot.conf", u->name);
    snprintf(u->proof_drop_in, sizeof u->proof_drop_in,
             "/run/systemd/system/%s.d/zzz-marmot-test.conf", u->name);
    return node_service_has_systemd() ||
           system_fail(
               "this host has no systemd. Start the application with marmot "
               "run -- PROGRAM instead");
}

static char *property_of(const char *unit, const char *name)
{
    char *value = system_ask(
        NULL, WORDS("systemctl", "show", "--value", "-p", name, unit));

    return value != NULL ? value : must_alloc(1);
}

static bool has_value(const char *unit, const char *name, const char *value)
{
    char *actual = property_of(unit, name);
    bool is = strcmp(actual, value) == 0;

    free(actual);
    return is;
}

char *unit_property(const struct unit *u, const char *name)
{
    return property_of(u->name, name);
}

bool unit_property_is(const struct unit *u, const char *name, const char *value)
{
    return has_value(u->name, name, value);
}

/* ---- examining ----------------------------------------------------------- */

static bool check_kind(const struct unit *u, bool singleton)
{
    if (strcmp(u->name, node_service_node()->unit) == 0) {
        return system_fail("name the application's service, not the node's");
    }
    if (!unit_property_is(u, "LoadState", "loaded")) {
        return system_fail(
            "systemd cannot load %s. Check the name, and install the "
            "application on this host first",
            u->name);
    }
    if (unit_property_is(u, "DynamicUser", "yes")) {
        return system_fail(
            "%1$s has DynamicUser=yes, so it shares no user with the node. Run "
            "systemctl edit %1$s, set DynamicUser=no and User= to the node's "
            "user under [Service], and restart it. Then try again",
            u->name);
    }
    if (singleton && (unit_property_is(u, "Type", "forking") ||
                      unit_property_is(u, "Type", "oneshot"))) {
        return system_fail(
            "a singleton must stay in the foreground. Give %s Type=simple, and "
            "a command that does not detach",
            u->name);
    }
    return true;
}

static void first_program(const struct unit *u, char out[PATH_MAX])
{
    char *lines = unit_lines(u), *command = drop_in_values(lines, "ExecStart");
    const char *program = command + strspn(command, "-:+!@\"'");

    snprintf(out, PATH_MAX, "%.*s", (int)strcspn(program, " \t\n\"'"), program);
    free(command);
    free(lines);
}

static bool check_kernel(const struct unit *u)
{
    char program[PATH_MAX], path[PATH_MAX], library[PATH_MAX];
    const char *why;

    if (interception_probe() != INTERCEPTION_MISSING) {
        return true;
    }
    if (!install_library(library)) {
        return false;
    }
    first_program(u, program);
    why = program_file_find(program, path)
              ? program_file_needs_filter(path, library)
              : NULL;
    return why == NULL ||
           system_fail("cannot connect %s: %s %s. " PROGRAM_FILE_REMEDY,
                       u->name, path, why);
}

bool unit_check(const struct unit *u, bool singleton, struct account *user)
{
    char *name = unit_property(u, "User");
    bool fits = check_kind(u, singleton) && check_kernel(u) &&
                (system_find_account(name[0] != '\0' ? name : "root", user) ||
                 system_fail("/etc/passwd has no user %s, as which %s runs",
                             name, u->name));

    free(name);
    return fits;
}

char *unit_lines(const struct unit *u)
{
    char *main = unit_property(u, "FragmentPath");
    char *others = unit_property(u, "DropInPaths");
    char *paths = system_format("%s %s", main, others), *rest = paths;
    char *lines = must_alloc(1);

    for (const char *path; (path = strsep(&rest, " ")) != NULL;) {
        char *text =
            strcmp(path, u->drop_in) != 0 && strcmp(path, u->proof_drop_in) != 0
                ? system_read_text(path)
                : NULL;

        if (text != NULL) {
            char *more = drop_in_collect(lines, text);

            free(lines);
            lines = more;
        }
        free(text);
    }
    free(paths);
    free(others);
    free(main);
    return lines;
}

/* The doctor runs an interpreter to ask for its modules, so not as root. */
static bool doctor_approves(const char *program, const struct account *user)
{
    char *text = system_ask(
        user, WORDS(install_program(), "doctor", "-json", "--", program));
    json_t *report = text != NULL ? json_loads(text, 0, NULL) : NULL;
    const char *verdict = json_string_value(json_object_get(report, "verdict"));
    bool approves = verdict != NULL && strcmp(verdict, "works") == 0 &&
                    json_is_false(json_object_get(report, "needs_run"));

    json_decref(report);
    free(text);
    return approves;
}

bool unit_needs_only_library(const struct unit *u, const struct account *user)
{
    char program[PATH_MAX];

    first_program(u, program);
    return doctor_approves(program, user);
}

/* ---- stopping and starting ----------------------------------------------- */

static bool is_enabled(const char *unit)
{
    return has_value(unit, "UnitFileState", "enabled");
}

/* A trigger that is not enabled starts only if the service depends on it. */
static bool tell_triggers(const struct unit *u, const char *verb)
{
    char *triggers = unit_property(u, "TriggeredBy"), *rest = triggers;
    bool done = true;

    for (const char *one; done && (one = strsep(&rest, " ")) != NULL;) {
        if (one[0] != '\0' && (strcmp(verb, "stop") == 0 || is_enabled(one))) {
            done = system_run(NULL, WORDS("systemctl", verb, one));
        }
    }
    free(triggers);
    return done;
}

bool unit_stop(const struct unit *u)
{
    if (unit_property_is(u, "LoadState", "not-found")) {
        return true;
    }
    if (!system_is_dry_run() &&
        !unit_property_is(u, "ActiveState", "inactive")) {
        printf("Stopping %s.\n", u->name);
    }
    return tell_triggers(u, "stop") &&
           system_run(NULL, WORDS("systemctl", "stop", u->name));
}

bool unit_disable(const struct unit *u)
{
    char *triggers = unit_property(u, "TriggeredBy");
    char *all = system_format("%s %s", triggers, u->name), *rest = all;
    bool done = true;

    for (const char *one; done && (one = strsep(&rest, " ")) != NULL;) {
        if (one[0] != '\0' && is_enabled(one)) {
            printf("%s %s.\n",
                   system_is_dry_run() ? "Would disable" : "Disabling", one);
            done = system_run(NULL, WORDS("systemctl", "-q", "disable", one));
        }
    }
    free(all);
    free(triggers);
    return done;
}

bool unit_start(const struct unit *u)
{
    return system_reload_units(u->name) && tell_triggers(u, "start") &&
           (unit_property_is(u, "Type", "oneshot") ||
            system_run(NULL, WORDS("systemctl", "start", u->name)));
}

static bool has_loaded_library(const char *pid)
{
    char *path = system_format("/proc/%s/maps", pid), *line = NULL;
    FILE *maps = fopen(path, "re");
    bool loaded = false;
    size_t size = 0;

    while (maps != NULL && !loaded && getline(&line, &size, maps) > 0) {
        loaded = strstr(line, "/" LIBRARY_PRELOAD) != NULL;
    }
    if (maps != NULL) {
        fclose(maps);
    }
    free(line);
    free(path);
    return loaded;
}

bool unit_stays_up(const struct unit *u, bool has_library)
{
    bool up;
    char *pid;

    if (system_is_dry_run() || unit_property_is(u, "Type", "oneshot")) {
        return true;
    }
    pid = unit_property(u, "MainPID");
    sleep(SETTLE_S);
    up = unit_property_is(u, "ActiveState", "active") &&
         unit_property_is(u, "MainPID", pid);
    if (!up) {
        system_fail("%s does not keep running with Marmot", u->name);
    } else if (has_library && strcmp(pid, "0") != 0 &&
               !has_loaded_library(pid)) {
        up = system_fail(
            "%s has not loaded the library. Remove LD_PRELOAD from its "
            "EnvironmentFile or UnsetEnvironment, and try again",
            u->name);
    }
    free(pid);
    return up;
}

static bool remove_with_directory(const char *path)
{
    char *directory =
        system_format("%.*s", (int)(strrchr(path, '/') - path), path);
    bool done = system_remove(path);

    if (!system_is_dry_run()) {
        (void)rmdir(directory);
    }
    free(directory);
    return done;
}

bool unit_remove_drop_ins(const struct unit *u)
{
    return remove_with_directory(u->proof_drop_in) &&
           remove_with_directory(u->drop_in);
}
