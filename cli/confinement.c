#include "cli/confinement.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_io.h"
#include "base/process_facts.h"
#include "cli/doctor.h"

#define SELINUX "/sys/fs/selinux/"
#define SYSTEMD_CONTEXT "system_u:system_r:init_t:s0"
/* Policies give this file the same type as Marmot's program. */
#define ORDINARY_PROGRAM "/usr/bin/env"
#define ENFORCING " (enforce)"

/* Writes `request` to a file of the kernel, and reads a line into `answer`.
 * Either may be NULL. Returns 0 or -errno. */
static int ask_kernel(const char *path, const char *request,
                      char answer[LABEL_BYTES])
{
    int fd = open(path, (request != NULL ? O_RDWR : O_RDONLY) | O_CLOEXEC);
    ssize_t len =
        fd < 0 || request == NULL ? fd : write(fd, request, strlen(request));
    int rv;

    if (answer != NULL) {
        len = len < 0 ? len : read(fd, answer, LABEL_BYTES - 1);
        answer[len < 0 ? 0 : len] = '\0';
        answer[strcspn(answer, "\n")] = '\0';
    }
    rv = len < 0 ? -errno : 0;
    close_if_open(fd);
    return rv;
}

bool confinement_has_selinux(void)
{
    return access(SELINUX "create", F_OK) == 0;
}

bool confinement_has_apparmor(void)
{
    char enabled[LABEL_BYTES];

    (void)ask_kernel("/sys/module/apparmor/parameters/enabled", NULL, enabled);
    return enabled[0] == 'Y';
}

/* ---- finding labels ------------------------------------------------------ */

/* A context is USER:ROLE:TYPE:LEVEL. Returns static text. */
static const char *type_of(const char *context)
{
    static char type[LABEL_BYTES];

    return sscanf(context, "%*[^:]:%*[^:]:%255[^:]", type) == 1 ? type : "";
}

static bool is_confined(const char *context)
{
    const char *type = type_of(context);

    return type[0] != '\0' && strncmp(type, "unconfined_", 11) != 0 &&
           strcmp(type, "initrc_t") != 0 && strcmp(type, "init_t") != 0;
}

/* Writes the context that executing `path` gives to `parent`, or "". */
static void find_transition(const char *parent, const char *path,
                            char out[LABEL_BYTES])
{
    char file[LABEL_BYTES] = "", class[LABEL_BYTES], request[3 * LABEL_BYTES];

    (void)getxattr(path, "security.selinux", file, sizeof file - 1);
    (void)ask_kernel(SELINUX "class/process/index", NULL, class);
    snprintf(request, sizeof request, "%s %s %s", parent, file, class);
    (void)ask_kernel(SELINUX "create", request, out);
}

bool confinement_of_process(pid_t pid, char out[LABEL_BYTES])
{
    char path[48], *mode;

    snprintf(path, sizeof path, "/proc/%d/attr/current", (int)pid);
    (void)ask_kernel(path, NULL, out);
    if (confinement_has_selinux()) {
        return is_confined(out);
    }
    mode = strstr(out, ENFORCING);
    mode = mode != NULL ? mode : strstr(out, " (kill)");
    if (mode != NULL) {
        *mode = '\0';
    }
    return mode != NULL;
}

/* Executing the program closes one end of a pipe. The kernel reports that with
 * SIGKILL, which arrives before the program's first instruction. */
static _Noreturn void execute_and_die(const char *path)
{
    int ends[2];

    if (pipe(ends) == 0 && fcntl(ends[1], F_SETFD, FD_CLOEXEC) == 0 &&
        fcntl(ends[0], F_SETOWN, getpid()) == 0 &&
        fcntl(ends[0], F_SETSIG, SIGKILL) == 0 &&
        fcntl(ends[0], F_SETFL, O_ASYNC) == 0) {
        execle(path, path, NULL, (char *[]){NULL});
    }
    _exit(1);
}

/* AppArmor shows which profile attaches only by attaching it. A profile that
 * this process has too, as in a container, is not the program's own. */
static bool find_profile(const char *path, char out[LABEL_BYTES])
{
    char own[LABEL_BYTES];
    siginfo_t info;
    pid_t child;
    bool found;

    signal(SIGCHLD, SIG_DFL);
    child = fork();
    if (child == 0) {
        execute_and_die(path);
    }
    if (child < 0) {
        return false;
    }
    found = waitid(P_PID, (id_t)child, &info, WEXITED | WNOWAIT) == 0 &&
            confinement_of_process(child, out);
    (void)waitpid(child, NULL, 0);
    return found &&
           (!confinement_of_process(getpid(), own) || strcmp(own, out) != 0);
}

bool confinement_of_program(const char *path, char out[LABEL_BYTES])
{
    if (!confinement_has_selinux()) {
        return confinement_has_apparmor() && find_profile(path, out);
    }
    find_transition(SYSTEMD_CONTEXT, path, out);
    return is_confined(out);
}

bool confinement_behind_wrapper(const char *path, char out[LABEL_BYTES])
{
    char wrapper[LABEL_BYTES];

    find_transition(SYSTEMD_CONTEXT, ORDINARY_PROGRAM, wrapper);
    find_transition(wrapper, path, out);
    return is_confined(out);
}

/* ---- taking a label ------------------------------------------------------ */

/* Policies restrict changes of the user and the role, so those stay. */
static int set_domain(const char *attribute, const char *label)
{
    char own[LABEL_BYTES], request[2 * LABEL_BYTES];
    int rv = ask_kernel("/proc/self/attr/current", NULL, own);
    int begin = 0, end = 0;

    (void)sscanf(own, "%*[^:]:%*[^:]:%n%*[^:]%n", &begin, &end);
    snprintf(request, sizeof request, "%.*s%s%s", begin, own, type_of(label),
             own + end);
    return rv != 0 || strcmp(request, own) == 0
               ? rv
               : ask_kernel(attribute, request, NULL);
}

int confinement_enter(const char *label)
{
    char own[LABEL_BYTES], request[2 * LABEL_BYTES];

    if (confinement_has_selinux()) {
        return set_domain("/proc/self/attr/current", label);
    }
    snprintf(request, sizeof request, "changeprofile %s", label);
    return confinement_of_process(getpid(), own)
               ? 0
               : ask_kernel("/proc/self/attr/current", request, NULL);
}

int confinement_enter_on_exec(const char *label)
{
    return confinement_has_selinux() ? set_domain("/proc/self/attr/exec", label)
                                     : 0;
}

/* ---- messages ------------------------------------------------------------ */

const char *confinement_name(const char *label)
{
    static char text[2 * LABEL_BYTES];

    snprintf(text, sizeof text, "the %s %s",
             confinement_has_selinux() ? "SELinux domain" : "AppArmor profile",
             confinement_has_selinux() ? type_of(label) : label);
    return text;
}

const char *confinement_remedy(const char *label)
{
    static char text[CONFINEMENT_TEXT_BYTES];
    const char *directory = access("/usr/share/marmot/marmot.cil", F_OK) == 0
                                ? "/usr/share/marmot"
                                : "/opt/marmot/share/marmot";

    if (confinement_has_selinux()) {
        snprintf(text, sizeof text,
                 "run semodule -i %s/marmot.cil && restorecon -R /run/marmot*, "
                 "and restart the node. If %s "
                 "is not among the clients in that file, add it as the file "
                 "describes. The database's directory also needs a type that "
                 "this domain may write",
                 directory, type_of(label));
    } else {
        snprintf(text, sizeof text,
                 "add the line 'include if exists \"%s/apparmor\"' to the "
                 "profile %s, allow rwkl on all files beside the database, and "
                 "run systemctl reload apparmor",
                 directory, label);
    }
    return text;
}

/* The kernel logs a denial itself, unless the journal or auditd takes it. */
void confinement_denials(const char *label, pid_t pid,
                         char out[CONFINEMENT_TEXT_BYTES])
{
    static char shell[] = "/bin/sh", flag[] = "-c";
    static char script[] =
        "PATH=/usr/bin:/bin; t=$(($(date +%s) - $0)); journalctl --sync; {"
        " journalctl -q -o cat -S @$t _TRANSPORT=audit;"
        " { dmesg -t; tail -n 5000 /var/log/audit/audit.log; } |"
        " awk -F '[(.]' \"\\$2 >= $t\";"
        "} | grep -E 'apparmor=\"DENIED\"|avc: +denied.*permissive=0' |"
        " grep -F -m 4 -e \"$1\"";
    char age_s[24], subject[LABEL_BYTES + 16] = "container\ndocker-default";
    struct process_stat process;

    out[0] = '\0';
    if ((!confinement_has_selinux() && !confinement_has_apparmor()) ||
        !process_stat_get(pid, &process)) {
        return;
    }
    snprintf(age_s, sizeof age_s, "%u",
             (unsigned)((clock_boot_us() - process.started_us) / 1000000) + 1);
    if (label != NULL && confinement_has_selinux()) {
        snprintf(subject, sizeof subject, ":%s:", type_of(label));
    } else if (label != NULL) {
        snprintf(subject, sizeof subject, " profile=\"%s", label);
    }
    (void)doctor_run((char *[]){shell, flag, script, age_s, subject, NULL}, out,
                     CONFINEMENT_TEXT_BYTES);
}
