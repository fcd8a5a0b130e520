/* A service is wrapped if its drop-in starts its commands through marmot run.
 * marmot doctor, run as the service's user, tells whether a program loads the
 * library, needs marmot run, or cannot be judged. A service is wrapped if:
 *
 * - a program of ExecStart= needs marmot run, or has file capabilities while
 *   the service is not root, because the loader then ignores LD_PRELOAD;
 * - it has Type=forking, an SELinux domain or AppArmorProfile=, and its running
 *   daemon needs marmot run; or
 * - it has none of these, and a program of ExecStart= cannot be judged, or one
 *   of ExecStartPre= or ExecStartPost= needs marmot run.
 *
 * The decision can miss what a script starts. After the start, a forking
 * service that is not wrapped is therefore checked for the library in its
 * daemon. */
#include "cli/hosting/units/service.h"

#include <endian.h>
#include <jansson.h>
#include <linux/capability.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/drivers.h"
#include "base/elf_look.h"
#include "base/interception.h"
#include "base/json_fields.h"
#include "base/program_file.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/processes.h"
#include "cli/library.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

bool service_find_user(const struct unit *u, struct account *out)
{
    const char *user = u->user, *group = u->group;
    struct strings more = unit_words(u->more_groups);
    bool found =
        system_find_account(user[0] != '\0' ? user : "root", out) ||
        system_fail(
            "/etc/passwd has no user %s, as which %s runs. Create that user",
            user, u->name);

    if (found && group[0] != '\0') {
        found = system_add_group(out, group);
        out->gid = out->groups[0];
    }
    for (unsigned i = 0; found && i < more.count; i++) {
        found = system_add_group(out, more.items[i]);
    }
    return found;
}

/* ---- its programs -------------------------------------------------------- */

/* A name with a specifier is not found later, and so counts as an unknown
 * program. */
struct strings service_programs(const struct service *s, const char *key)
{
    char *rest = kept(drop_in_values(s->lines, key));
    struct strings programs = {0};

    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        bool is_quoted;

        line += strspn(line, DROP_IN_COMMAND_PREFIXES);
        is_quoted = line[0] == '"' || line[0] == '\'';
        line += is_quoted;
        line += strspn(line, DROP_IN_COMMAND_PREFIXES);
        line[strcspn(line, is_quoted ? "\"'" : " \t")] = '\0';
        if (line[0] != '\0') {
            strings_add(&programs, line);
        }
    }
    return programs;
}

enum loading { LOADS_LIBRARY, MAY_LOAD_LIBRARY, NEEDS_RUN };

/* The doctor runs an interpreter to ask for its modules, so not as root. Its
 * verdict also covers the user's access to other applications' databases. */
static enum loading ask_doctor(const struct service *s, const char *program)
{
    const char *text = kept(system_output_of(
        &s->user, WORDS(install_program(), "doctor", "-json", "-name",
                        node_service_node()->name, "--", program)));
    json_t *report = text != NULL ? json_loads(text, 0, NULL) : NULL;
    enum loading loading = MAY_LOAD_LIBRARY;

    if (field_is_true(report, "needs_run")) {
        loading = NEEDS_RUN;
    } else if (field_is_true(report, "supported")) {
        loading = LOADS_LIBRARY;
    }
    json_decref(report);
    return loading;
}

static enum loading worst_of(const struct service *s, struct strings programs)
{
    enum loading worst = LOADS_LIBRARY;

    for (unsigned i = 0; worst != NEEDS_RUN && i < programs.count; i++) {
        enum loading loading = ask_doctor(s, programs.items[i]);

        worst = loading > worst ? loading : worst;
    }
    return worst;
}

/* Returns the file capabilities of the programs, as a mask. */
static uint64_t capabilities_of(struct strings programs)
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
    struct strings numbers = {0};

    if (strcmp(s->unit->no_new_privileges, "yes") == 0) {
        return NULL;
    }
    for (unsigned bit = 0; bit < 64; bit++) {
        if ((mask >> bit & 1) != 0) {
            strings_add(&numbers, kept_format("%u", bit));
        }
    }
    return numbers.count > 0 ? strings_join(&numbers, " ") : NULL;
}

/* Only a static program can have a signal handler that interrupts its commits.
 * Those of Go never do. */
static bool needs_tracing(struct strings programs)
{
    for (unsigned i = 0; i < programs.count; i++) {
        struct elf_look look;
        char path[PATH_MAX];

        if (program_file_find(programs.items[i], path) &&
            elf_look(path, &look) == 0 && look.holds &&
            look.interp[0] == '\0' && !look.go) {
            return true;
        }
    }
    return false;
}

/* Root may have a filter that the service lacks, which proof.c finds out. */
static bool check_kernel(struct service *s, struct strings programs,
                         const char *library)
{
    for (unsigned i = 0; i < programs.count; i++) {
        char path[PATH_MAX];
        const char *why = program_file_find(programs.items[i], path)
                              ? program_file_needs_filter(path, library)
                              : NULL;

        s->needs_filter = s->needs_filter || why != NULL;
        if (why != NULL && interception_probe() == INTERCEPTION_MISSING) {
            return system_fail("cannot connect %s: %s %s. %s", s->name, path,
                               why, interception_remedy());
        }
    }
    return true;
}

/* ---- the decision -------------------------------------------------------- */

static bool forks(const struct service *s)
{
    return strcmp(s->unit->type, "forking") == 0;
}

/* Under marmot run, a daemon is not systemd's child, so systemd does not learn
 * how it has ended. A start script is therefore not enough to wrap a daemon.
 * The same holds for a label that marmot run would lose, or run under. */
static bool needs_wrapping(const struct service *s, struct strings programs)
{
    struct strings helpers = service_programs(s, "ExecStartPre");
    struct strings later = service_programs(s, "ExecStartPost");
    enum loading loading = worst_of(s, programs);
    bool needs_proof = forks(s) || confined_resists_wrapping(s);
    char daemon[PATH_MAX];

    if (loading == NEEDS_RUN || (loading != LOADS_LIBRARY && !needs_proof)) {
        return true;
    }
    if (needs_proof) {
        return realpath(kept_format("/proc/%s/exe", s->unit->pid), daemon) !=
                   NULL &&
               strcmp(daemon, install_program()) != 0 &&
               ask_doctor(s, daemon) == NEEDS_RUN;
    }
    strings_add_all(&helpers, &later);
    return worst_of(s, helpers) == NEEDS_RUN;
}

static bool check_restart(const struct service *s)
{
    const char *policy = s->unit->restart;

    return !s->is_wrapped || !forks(s) || strcmp(policy, "no") == 0 ||
           strcmp(policy, "always") == 0 ||
           system_fail(
               "the program of %1$s needs marmot run, under which Type=forking "
               "would lose Restart=%2$s. Run systemctl edit %1$s, and set "
               "Restart=always, or Type=simple with a command that stays in "
               "the foreground",
               s->name, policy);
}

bool service_read(struct service *s, const struct unit *u)
{
    if (u == NULL) {
        return false;
    }
    *s = (struct service){.name = u->name, .unit = u, .lines = unit_lines(u)};
    if (s->lines == NULL) {
        return false;
    }
    if (strcmp(s->unit->dynamic_user, "yes") == 0) {
        return system_fail(
            "%1$s has DynamicUser=yes, so it shares no user with the node. Run "
            "systemctl edit %1$s, set DynamicUser=no and User= to the node's "
            "user under [Service], and restart it. Then try again",
            s->name);
    }
    return service_find_user(s->unit, &s->user);
}

bool service_init(struct service *s, const char *name, const char *paths,
                  const struct account *node)
{
    char library[PATH_MAX];
    struct drop_in d = {.library = library, .paths = paths};
    struct strings programs;
    uint64_t capabilities;

    if (!service_read(s, unit_read(name))) {
        return false;
    }
    programs = service_programs(s, "ExecStart");
    s->label = confined_label(s);
    if (!install_library(library) || !check_kernel(s, programs, library)) {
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
    d.needs_tracing = needs_tracing(programs);
    d.capabilities = capabilities_to_keep(s, capabilities);
    s->settings = kept(drop_in_text(&d));
    if (s->settings == NULL) {
        return system_fail(
            "a command of %s has the prefix @ or |, which marmot run cannot "
            "pass on. Remove the prefix",
            name);
    }
    return check_restart(s) && confined_check_wrapping(s) &&
           (d.group == NULL || system_add_group(&s->user, d.group));
}

/* The engine runs as root, and must not load the library. */
bool service_init_container(struct service *s, const struct container *c)
{
    bool done = service_read(s, unit_read(c->unit));

    s->is_wrapped = true;
    /* The runner of a Compose project restarts its servers anyway. */
    s->settings =
        done && c->project == NULL
            ? kept_format("[Service]\n%s", drop_in_restart_line(s->lines))
            : "";
    s->container = c;
    return done;
}

/* ---- its driver ---------------------------------------------------------- */

/* A library is seen only while the service runs. */
static bool uses_driver(const struct service *s, const struct driver *driver)
{
    struct strings programs = service_programs(s, "ExecStart");

    if (driver->library != NULL) {
        return processes_map(s->unit, driver->library);
    }
    strings_add(&programs, kept_format("/proc/%s/exe", s->unit->pid));
    for (unsigned i = 0; i < programs.count; i++) {
        struct elf_look look;
        char path[PATH_MAX];

        if (program_file_find(programs.items[i], path) &&
            elf_look(path, &look) == 0 && look.driver == driver) {
            return true;
        }
    }
    return false;
}

void service_describe_driver(const struct service *s)
{
    for (const struct driver *d = drivers; d < drivers + DRIVERS; d++) {
        if (uses_driver(s, d)) {
            printf("Note: %s uses %s: %s. What to do: %s.\n", s->name, d->name,
                   d->effect, d->remedy);
        }
    }
}

/* ---- its processes ------------------------------------------------------- */

static bool check_scope(const struct service *s, const char *scope)
{
    return scope == NULL || !s->is_singleton || s->container != NULL ||
           system_fail(
               "a process of %1$s leaves the unit for %2$s, where it would "
               "keep running after this host has lost the role. Run systemctl "
               "edit %1$s, start the server directly with User=, without "
               "systemd-run, su or PAMName=, and restart it",
               s->name, scope);
}

bool service_check_contained(const struct service *s)
{
    const char *run =
        strstr(kept(drop_in_values(s->lines, "ExecStart")), "systemd-run ");

    return check_scope(s, run != NULL && strstr(run, " --scope ") != NULL
                              ? "a scope"
                              : processes_find_scope(s->unit));
}

/* The test commit has shown the environment, but not what a script starts. */
bool service_check_running(const struct service *s)
{
    const struct unit *u = unit_read(s->name);
    const char *maps;

    if (u == NULL || !check_scope(s, processes_find_scope(u)) ||
        !confined_check_processes(s, u)) {
        return false;
    }
    maps = kept(system_read_text(kept_format("/proc/%s/maps", u->pid)));
    return s->is_wrapped || !forks(s) || maps == NULL || maps[0] == '\0' ||
           strstr(maps, "/" LIBRARY_PRELOAD) != NULL ||
           system_fail(
               "the daemon of %1$s has not loaded the library. Run systemctl "
               "edit %1$s, and set Type=simple with a command that stays in "
               "the foreground",
               s->name);
}
