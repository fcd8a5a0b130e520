#include "cli/hosting/units/confined.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/output.h"
#include "base/program_file.h"
#include "cli/confinement.h"
#include "cli/hosting/units/processes.h"
#include "hosting/systemd/drop_in.h"

#define REMEDY                                                           \
    "Make ExecStart= name a program that calls SQLite through a shared " \
    "glibc, and repeat marmot connect"

static const char *setting(const struct service *s, const char *key)
{
    struct strings values = {0};

    strings_add_split(&values, kept(drop_in_values(s->lines, key)), "\n");
    return values.count > 0 ? values.items[values.count - 1] : "";
}

static bool find_program(const struct service *s, char path[PATH_MAX])
{
    struct strings programs = service_programs(s, "ExecStart");

    return programs.count > 0 && program_file_find(programs.items[0], path);
}

static bool print_label(void *service)
{
    const struct service *s = service;
    char path[PATH_MAX], label[LABEL_BYTES];

    return find_program(s, path) &&
           (confinement_has_selinux() || system_become(&s->user)) &&
           confinement_of_program(path, label) && puts(label) >= 0;
}

static const char *own_label(const struct service *s)
{
    bool has_selinux = confinement_has_selinux();
    const char *set =
        setting(s, has_selinux ? "SELinuxContext" : "AppArmorProfile");

    if (s->container != NULL || (!has_selinux && !confinement_has_apparmor())) {
        return NULL;
    }
    /* With a dash, systemd ignores a label that the policy lacks. */
    return set[0] != '\0' && set[0] != '-'
               ? set
               : kept(system_ask_function(print_label, (void *)s));
}

const char *confined_label(const struct service *s)
{
    char label[LABEL_BYTES];

    return s->container == NULL &&
                   confinement_of_process(atoi(s->unit->pid), label)
               ? kept_format("%s", label)
               : own_label(s);
}

bool confined_resists_wrapping(const struct service *s)
{
    return confinement_has_selinux()
               ? own_label(s) != NULL
               : confinement_has_apparmor() &&
                     setting(s, "AppArmorProfile")[0] != '\0';
}

/* AppArmor attaches a profile also behind marmot run. */
static bool may_lose_label(const struct service *s)
{
    return s->is_wrapped && s->container == NULL && confinement_has_selinux();
}

bool confined_check_wrapping(const struct service *s)
{
    const char *own = may_lose_label(s) ? own_label(s) : NULL;
    char path[PATH_MAX], label[LABEL_BYTES];

    return own == NULL || setting(s, "SELinuxContext")[0] != '\0' ||
           !find_program(s, path) || confinement_behind_wrapper(path, label) ||
           system_fail(
               "%s needs marmot run, under which it would lose %s. " REMEDY,
               s->name, confinement_name(own));
}

/* The policy may refuse a transition because marmot run sets no_new_privs. The
 * kernel then starts the program in the domain of its parent. */
bool confined_check_processes(const struct service *s,
                              const struct unit *running)
{
    struct strings pids;
    const char *own;

    if (!may_lose_label(s) || running->cgroup[0] == '\0') {
        return true;
    }
    own = own_label(s);
    pids = processes_in_cgroup(running->cgroup);
    for (unsigned i = 0; i < pids.count; i++) {
        const char *link = kept_format("/proc/%s/exe", pids.items[i]);
        char program[PATH_MAX] = "", wanted[LABEL_BYTES], label[LABEL_BYTES];

        if (!confinement_of_process(atoi(pids.items[i]), label) &&
            label[0] != '\0' &&
            readlink(link, program, sizeof program - 1) > 0 &&
            strstr(program, "/bin/marmot") == NULL &&
            strstr(program, "/systemd/") == NULL &&
            (own != NULL || confinement_behind_wrapper(link, wanted))) {
            return system_fail(
                "under marmot run, a process of %s has lost %s. " REMEDY,
                s->name, confinement_name(own != NULL ? own : wanted));
        }
    }
    return true;
}

bool confined_lacks_library(const struct service *s)
{
    struct strings pids = {0};
    char label[LABEL_BYTES];

    if (s->container == NULL && s->unit->cgroup[0] != '\0') {
        pids = processes_in_cgroup(s->unit->cgroup);
    }
    for (unsigned i = 0; i < pids.count; i++) {
        if (confinement_of_process(atoi(pids.items[i]), label) &&
            processes_has_sqlite_without_marmot(atoi(pids.items[i]))) {
            return true;
        }
    }
    return false;
}

/* Returns true if there was a denial. */
static bool quote_denials(const char *label, pid_t pid)
{
    char text[CONFINEMENT_TEXT_BYTES];
    struct strings lines = {0};

    confinement_denials(label, pid, text);
    strings_add_split(&lines, text, "\n");
    for (unsigned i = 0; i < lines.count; i++) {
        system_fail("the kernel reports: %s",
                    kept(output_line(lines.items[i])));
    }
    return lines.count > 0;
}

/* A policy can hide its denials, so the remedy does not depend on one. */
void confined_explain(const char *label, pid_t pid)
{
    if (label != NULL) {
        (void)quote_denials(label, pid);
        system_fail("the service runs with %s. To let it use Marmot, %s",
                    confinement_name(label), confinement_remedy(label));
    }
}

void confined_explain_containers(void)
{
    if (quote_denials(NULL, getpid()) && confinement_has_selinux()) {
        system_fail("to let containers use Marmot, %s",
                    confinement_remedy("system_u:system_r:container_t"));
    }
}
