#include "cli/setup/units/service.h"

#include <endian.h>
#include <glob.h>
#include <jansson.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/application_files.h"
#include "base/interception.h"
#include "base/program_file.h"
#include "cli/doctor.h"
#include "cli/internal.h"
#include "cli/library.h"
#include "cli/setup/host/install.h"
#include "cli/setup/host/node_service.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/variables.h"

#define OPTIONAL " (ignore_errors=yes)"

bool service_find_user(const char *name, struct account *out)
{
    const char *user = unit_property(name, "User");
    const char *group = unit_property(name, "Group");
    struct list more = unit_words(name, "SupplementaryGroups");
    bool found =
        system_find_account(user[0] != '\0' ? user : "root", out) ||
        system_fail("/etc/passwd has no user %s, as which %s runs", user, name);

    if (found && group[0] != '\0') {
        found = system_add_group(out, group);
        out->gid = out->groups[0];
    }
    for (unsigned i = 0; found && i < more.count; i++) {
        found = system_add_group(out, more.items[i]);
    }
    return found;
}

/* ---- its environment ----------------------------------------------------- */

static void set_variable(const char *name, const char *value)
{
    (void)setenv(name, value, 1);
}

static bool read_environment_file(const char *line)
{
    const char *pattern =
        kept_format("%.*s", (int)(strrchr(line, ' ') - line), line);
    glob_t found = {0};
    bool done = glob(pattern, 0, NULL, &found) == 0;

    for (size_t i = 0; done && i < found.gl_pathc; i++) {
        char *text = kept(system_read_text(found.gl_pathv[i]));

        done = text != NULL;
        if (done) {
            variables_parse_file(text, set_variable);
        }
    }
    globfree(&found);
    return done || strstr(line, OPTIONAL) != NULL ||
           system_fail("cannot read the service's EnvironmentFile %s", pattern);
}

bool service_take_environment(const char *name)
{
    struct list files = {0};
    bool done = true;

    variables_parse_words(kept_format("%s", unit_property(name, "Environment")),
                          set_variable);
    list_add_split(&files, unit_property(name, "EnvironmentFiles"), "\n");
    for (unsigned i = 0; done && i < files.count; i++) {
        const char *line = files.items[i];

        done = strstr(line, "/run/" COMPANION_PREFIX) == line ||
               strchr(line, ' ') == NULL || read_environment_file(line);
    }
    return done;
}

/* ---- its programs -------------------------------------------------------- */

/* Returns the programs that the commands of `key` start. A name with a
 * specifier is not found later, and so counts as an unknown program. */
static struct list programs_of(const struct service *s, const char *key)
{
    char *rest = kept(drop_in_values(s->lines, key));
    struct list programs = {0};

    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        bool is_quoted;

        line += strspn(line, DROP_IN_COMMAND_PREFIXES);
        is_quoted = line[0] == '"' || line[0] == '\'';
        line += is_quoted;
        line += strspn(line, DROP_IN_COMMAND_PREFIXES);
        line[strcspn(line, is_quoted ? "\"'" : " \t")] = '\0';
        if (line[0] != '\0') {
            list_add(&programs, line);
        }
    }
    return programs;
}

enum loading { LOADS_LIBRARY, MAY_LOAD_LIBRARY, NEEDS_RUN };

static bool has_finding(const json_t *report, enum finding finding)
{
    const json_t *findings = json_object_get(report, "findings");
    bool has = false;
    char room[32];

    for (size_t i = 0; !has && i < json_array_size(findings); i++) {
        has = strcmp(show_text(json_array_get(findings, i), "finding", room),
                     doctor_words[finding]) == 0;
    }
    return has;
}

/* The doctor runs an interpreter to ask for its modules, so not as root. Its
 * verdict also covers the user's access to other applications' databases. */
static enum loading ask_doctor(const struct service *s, const char *program)
{
    const char *text = kept(system_ask(
        &s->user, WORDS(install_program(), "doctor", "-json", "-name",
                        node_service_node()->name, "--", program)));
    json_t *report = text != NULL ? json_loads(text, 0, NULL) : NULL;
    enum loading loading = MAY_LOAD_LIBRARY;

    if (json_is_true(json_object_get(report, "needs_run"))) {
        loading = NEEDS_RUN;
    } else if (has_finding(report, FINDING_WORKS) &&
               !has_finding(report, FINDING_UNKNOWN)) {
        loading = LOADS_LIBRARY;
    }
    json_decref(report);
    return loading;
}

static enum loading worst_of(const struct service *s, struct list programs)
{
    enum loading worst = LOADS_LIBRARY;

    for (unsigned i = 0; worst != NEEDS_RUN && i < programs.count; i++) {
        enum loading loading = ask_doctor(s, programs.items[i]);

        worst = loading > worst ? loading : worst;
    }
    return worst;
}

/* Returns the file capabilities of the programs, as a mask. */
static uint64_t capabilities_of(struct list programs)
{
    uint64_t mask = 0;

    for (unsigned i = 0; i < programs.count; i++) {
        struct vfs_cap_data caps = {0};
        char path[PATH_MAX];

        if (program_file_find(programs.items[i], path) &&
            getxattr(path, "security.capability", &caps, sizeof caps) > 0) {
            mask |= le32toh(caps.data[0].permitted) |
                    (uint64_t)le32toh(caps.data[1].permitted) << 32;
        }
    }
    return mask;
}

/* The loader ignores LD_PRELOAD for a program with file capabilities, and under
 * marmot run the program keeps only those that its parent has already. */
static const char *capabilities_to_keep(const struct service *s, uint64_t mask)
{
    struct list numbers = {0};

    if (unit_property_is(s->name, "NoNewPrivileges", "yes")) {
        return NULL;
    }
    for (unsigned bit = 0; bit < 64; bit++) {
        if ((mask >> bit & 1) != 0) {
            list_add(&numbers, kept_format("%u", bit));
        }
    }
    return numbers.count > 0 ? list_join(&numbers, " ") : NULL;
}

static bool check_kernel(const struct service *s, struct list programs,
                         const char *library)
{
    for (unsigned i = 0;
         i < programs.count && interception_probe() == INTERCEPTION_MISSING;
         i++) {
        char path[PATH_MAX];
        const char *why = program_file_find(programs.items[i], path)
                              ? program_file_needs_filter(path, library)
                              : NULL;

        if (why != NULL) {
            return system_fail("cannot connect %s: %s %s. " PROGRAM_FILE_REMEDY,
                               s->name, path, why);
        }
    }
    return true;
}

/* ---- the decision -------------------------------------------------------- */

static bool forks(const struct service *s)
{
    return unit_property_is(s->name, "Type", "forking");
}

/* Under marmot run, a daemon is not systemd's child, so systemd does not learn
 * how it has ended. A start script is therefore not enough to wrap a daemon. */
static bool needs_wrapping(const struct service *s, struct list programs)
{
    struct list helpers = programs_of(s, "ExecStartPre");
    struct list later = programs_of(s, "ExecStartPost");
    enum loading loading = worst_of(s, programs);
    char daemon[PATH_MAX];

    if (loading == NEEDS_RUN || (loading != LOADS_LIBRARY && !forks(s))) {
        return true;
    }
    if (forks(s)) {
        return realpath(kept_format("/proc/%s/exe",
                                    unit_property(s->name, "MainPID")),
                        daemon) != NULL &&
               ask_doctor(s, daemon) == NEEDS_RUN;
    }
    list_add_all(&helpers, &later);
    return worst_of(s, helpers) == NEEDS_RUN;
}

static bool check_restart(const struct service *s)
{
    const char *policy = unit_property(s->name, "Restart");

    return !s->is_wrapped || !forks(s) || strcmp(policy, "no") == 0 ||
           strcmp(policy, "always") == 0 ||
           system_fail(
               "the program of %1$s needs marmot run, under which Type=forking "
               "would lose Restart=%2$s. Run systemctl edit %1$s, and set "
               "Restart=always, or Type=simple with a command that stays in "
               "the foreground",
               s->name, policy);
}

static bool check_user(struct service *s)
{
    if (unit_property_is(s->name, "DynamicUser", "yes")) {
        return system_fail(
            "%1$s has DynamicUser=yes, so it shares no user with the node. Run "
            "systemctl edit %1$s, set DynamicUser=no and User= to the node's "
            "user under [Service], and restart it. Then try again",
            s->name);
    }
    return service_find_user(s->name, &s->user);
}

bool service_init(struct service *s, const char *name,
                  const struct account *node)
{
    char library[PATH_MAX];
    struct drop_in d = {.library = library};
    struct list programs;
    uint64_t capabilities;

    *s = (struct service){.name = name, .lines = unit_lines(name)};
    programs = programs_of(s, "ExecStart");
    if (!check_user(s) || !install_library(library) ||
        !check_kernel(s, programs, library)) {
        return false;
    }
    if (s->user.uid != node->uid) {
        d.group = kept_format("%u", (unsigned)node->gid);
    }
    capabilities = s->user.uid != 0 ? capabilities_of(programs) : 0;
    s->is_wrapped = capabilities != 0 || needs_wrapping(s, programs);
    d.lines = s->lines;
    d.program = s->is_wrapped ? install_program() : NULL;
    d.identifier = programs.count > 0 ? basename(programs.items[0]) : NULL;
    d.capabilities = capabilities_to_keep(s, capabilities);
    s->settings = kept(drop_in_text(&d));
    if (s->settings == NULL) {
        return system_fail(
            "a command of %s has the prefix @ or |, which marmot run cannot "
            "pass on. Remove the prefix",
            name);
    }
    return check_restart(s) &&
           (d.group == NULL || system_add_group(&s->user, d.group));
}

/* The engine runs as root, and must not load the library. */
bool service_init_container(struct service *s, const struct container *c)
{
    *s = (struct service){.name = c->unit,
                          .lines = unit_lines(c->unit),
                          .is_wrapped = true,
                          .settings = "",
                          .container = c};
    return service_find_user(c->unit, &s->user);
}

/* The test commit has shown the environment, but not what a script starts. */
bool service_check_running(const struct service *s)
{
    const char *pid = unit_property(s->name, "MainPID");
    const char *maps =
        kept(system_read_text(kept_format("/proc/%s/maps", pid)));

    return s->is_wrapped || !forks(s) || maps == NULL || maps[0] == '\0' ||
           strstr(maps, "/" LIBRARY_PRELOAD) != NULL ||
           system_fail(
               "the daemon of %1$s has not loaded the library. Run systemctl "
               "edit %1$s, and set Type=simple with a command that stays in "
               "the foreground",
               s->name);
}
