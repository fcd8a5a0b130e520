/* A description has one "KEY VALUE" on each line (FORMATS.md). */
#include "hosting/companion/application.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/file_io.h"
#include "base/flags.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "hosting/contract/check_target.h"
#include "hosting/contract/mirror_control.h"
#include "hosting/contract/singleton_options.h"
#include "hosting/systemd/unit.h"

#define UNIT_CHARACTERS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.@\\"
#define UNIT_NAME_MAX 255
#define DRAFT ".new"
#define TIMEOUT_S 30
#define TIMEOUT_S_MAX 86400

/* ---- checking ------------------------------------------------------------ */

static bool refuse(struct failure *failure, const char *value, const char *why)
{
    return failure_set(failure, "%s: %s", value, why);
}

static bool check_unit(const struct application_unit *u,
                       struct failure *failure)
{
    const char *suffix = strrchr(u->name, '.');
    size_t len = strspn(u->name, UNIT_CHARACTERS);

    if (u->name[len] != '\0' || len > UNIT_NAME_MAX || u->name[0] == '-' ||
        suffix == NULL || suffix == u->name ||
        (strcmp(suffix, ".service") != 0 && strcmp(suffix, ".timer") != 0 &&
         strcmp(suffix, ".socket") != 0 && strcmp(suffix, ".path") != 0)) {
        return refuse(failure, u->name,
                      "give the name of a service, timer, socket or path unit");
    }
    return suffix[-1] != '@' || u->on_demand ||
           refuse(failure, u->name, "name an instance of this template");
}

static bool check_line(const char *value, struct failure *failure)
{
    return value == NULL || strchr(value, '\n') == NULL ||
           refuse(failure, value, "remove the line break");
}

static bool check_flags(const struct application *a, struct failure *failure)
{
    bool is_singleton = application_count_singletons(a) == a->n_units;
    struct mirror_options *mirror = must_alloc(sizeof *mirror);
    struct forward_ports ports;
    struct check_target target;
    unsigned grace_s;
    bool valid = mirror_options_parse(mirror, is_singleton ? a->role : NULL,
                                      &a->files, failure);

    free(mirror);
    for (unsigned i = 0; valid && i < a->files.count; i++) {
        valid = check_line(a->files.list[i].value, failure);
    }
    return valid && check_line(a->check, failure) &&
           (a->check == NULL || check_target_parse(a->check, &target) ||
            refuse(failure, a->check, CHECK_TARGET_USAGE)) &&
           (a->grace == NULL ||
            (application_count_singletons(a) > 0 &&
             singleton_grace_parse(a->grace, &grace_s)) ||
            refuse(failure, a->grace, SINGLETON_GRACE_USAGE)) &&
           (a->forward == NULL ||
            (is_singleton && forward_ports_parse(a->forward, &ports)) ||
            refuse(failure, a->forward, FORWARD_PORTS_USAGE));
}

bool application_check(const struct application *a, struct failure *failure)
{
    bool valid = true;

    if (!application_name_valid(a->name)) {
        return refuse(failure, a->name,
                      "the name of an application must begin with a letter or "
                      "a digit, and may also contain \"-_.\"");
    }
    if (a->role == NULL || a->role[0] != '/' || a->user == NULL ||
        a->n_units == 0) {
        return refuse(failure, a->name,
                      "an application needs a unit, a user, and the absolute "
                      "path of its role");
    }
    for (unsigned i = 0; valid && i < a->n_units; i++) {
        valid = check_unit(&a->units[i], failure);
    }
    for (unsigned i = 0; valid && i < a->n_paths; i++) {
        valid = check_line(a->paths[i], failure);
    }
    for (unsigned i = 0; valid && i < a->n_locals; i++) {
        valid = check_line(a->locals[i], failure);
    }
    return valid && check_line(a->role, failure) && check_flags(a, failure);
}

bool application_declares_local(const struct application *a, const char *path)
{
    bool is = false;

    for (unsigned i = 0; !is && i < a->n_locals; i++) {
        is = path_is_within(path, a->locals[i]);
    }
    return is;
}

bool application_is_local(const struct application *a, const char *path)
{
    return path_is_within(path, "/tmp") || path_is_within(path, "/var/tmp") ||
           path_is_within(path, "/run") || path_is_within(path, "/dev/shm") ||
           application_declares_local(a, path);
}

unsigned application_count_singletons(const struct application *a)
{
    unsigned count = 0;

    for (unsigned i = 0; i < a->n_units; i++) {
        count += a->units[i].singleton;
    }
    return count;
}

const struct application_unit *application_find_unit(
    const struct application *a, const char *name)
{
    for (unsigned i = 0; i < a->n_units; i++) {
        if (strcmp(a->units[i].name, name) == 0) {
            return &a->units[i];
        }
    }
    return NULL;
}

unsigned application_stop_timeout_s(const struct application *a)
{
    return a->timeout_s != 0 ? a->timeout_s : TIMEOUT_S;
}

uint32_t application_hash(const char *unit)
{
    return XXH32(unit, strlen(unit), 0);
}

/* ---- the file ------------------------------------------------------------ */

static bool take_unit(struct application *a, char *value)
{
    struct application_unit u = {.name = strsep(&value, " ")};

    for (const char *word; (word = strsep(&value, " ")) != NULL;) {
        if (strcmp(word, "singleton") == 0) {
            u.singleton = true;
        } else if (strcmp(word, "on-demand") == 0) {
            u.on_demand = true;
        } else {
            return false;
        }
    }
    if (a->n_units == APPLICATION_UNITS_MAX) {
        return false;
    }
    a->units[a->n_units++] = u;
    return true;
}

static bool take_files(struct application *a, const char *key,
                       const char *value)
{
    static const char *const flags[] = {MIRROR_FLAG_FILES, MIRROR_FLAG_EXCLUDE,
                                        MIRROR_FLAG_DB, MIRROR_FLAG_WAIT};

    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (strcmp(key, flags[i] + 1) == 0) {
            mirror_flags_add(&a->files, flags[i], value);
            return true;
        }
    }
    return false;
}

static bool take_line(struct application *a, const char *key, char *value)
{
    uint64_t seconds;

    if (strcmp(key, "role") == 0) {
        a->role = value;
    } else if (strcmp(key, "user") == 0) {
        a->user = value;
    } else if (strcmp(key, "check") == 0) {
        a->check = value;
    } else if (strcmp(key, "forward") == 0) {
        a->forward = value;
    } else if (strcmp(key, "grace") == 0) {
        a->grace = value;
    } else if (strcmp(key, "group") == 0 &&
               a->n_groups < APPLICATION_GROUPS_MAX) {
        a->groups[a->n_groups++] = value;
    } else if (strcmp(key, "path") == 0 && a->n_paths < APPLICATION_PATHS_MAX) {
        a->paths[a->n_paths++] = value;
    } else if (strcmp(key, "local") == 0 &&
               a->n_locals < APPLICATION_PATHS_MAX) {
        a->locals[a->n_locals++] = value;
    } else if (strcmp(key, "container-file") == 0 &&
               a->n_container_files < APPLICATION_PATHS_MAX) {
        a->container_files[a->n_container_files++] = value;
    } else if (strcmp(key, "timeout") == 0 &&
               flags_number(value, 1, TIMEOUT_S_MAX, &seconds)) {
        a->timeout_s = (unsigned)seconds;
    } else {
        return strcmp(key, "unit") == 0 ? take_unit(a, value)
                                        : take_files(a, key, value);
    }
    return true;
}

/* Returns the content, which the caller frees, or NULL with errno. */
static char *read_text(const char *path)
{
    FILE *file = fopen(path, "re");
    char *text = NULL;
    size_t size = 0;
    int error = 0;

    if (file == NULL) {
        return NULL;
    }
    if (getdelim(&text, &size, '\0', file) < 0) {
        error = ferror(file) ? errno : ENODATA;
        free(text);
        text = NULL;
    }
    fclose(file);
    errno = error;
    return text;
}

bool application_read(struct application *a, const char *path,
                      struct failure *failure)
{
    char *text = read_text(path), *rest, *name;
    bool valid = true;

    if (text == NULL) {
        return failure_set(failure, "cannot read %s: %s", path,
                           strerror(errno));
    }
    *a = (struct application){.text =
                                  must_alloc(strlen(text) + strlen(path) + 2)};
    name = stpcpy(a->text, text) + 1;
    (void)stpcpy(name, path_name(path));
    a->name = name;
    free(text);
    rest = a->text;
    for (char *line; valid && (line = strsep(&rest, "\n")) != NULL;) {
        const char *key = strsep(&line, " ");

        valid = key[0] == '\0' || key[0] == '#' ||
                (line != NULL && take_line(a, key, line));
        if (!valid) {
            failure_set(failure,
                        "%s has a wrong line \"%s\". Repeat marmot connect",
                        path, key);
        }
    }
    if (!valid || !application_check(a, failure)) {
        application_close(a);
        return false;
    }
    return true;
}

void application_close(struct application *a)
{
    free(a->text);
    a->text = NULL;
}

static void print_line(FILE *out, const char *key, const char *value)
{
    if (value != NULL) {
        fprintf(out, "%s %s\n", key, value);
    }
}

void application_print(const struct application *a, FILE *out)
{
    fputs("# To change this file, repeat marmot connect.\n", out);
    for (const struct application_unit *u = a->units; u < a->units + a->n_units;
         u++) {
        fprintf(out, "unit %s%s%s\n", u->name, u->singleton ? " singleton" : "",
                u->on_demand ? " on-demand" : "");
    }
    for (unsigned i = 0; i < a->n_paths; i++) {
        print_line(out, "path", a->paths[i]);
    }
    for (unsigned i = 0; i < a->n_locals; i++) {
        print_line(out, "local", a->locals[i]);
    }
    for (unsigned i = 0; i < a->n_container_files; i++) {
        print_line(out, "container-file", a->container_files[i]);
    }
    print_line(out, "role", a->role);
    print_line(out, "user", a->user);
    for (unsigned i = 0; i < a->n_groups; i++) {
        print_line(out, "group", a->groups[i]);
    }
    print_line(out, "check", a->check);
    print_line(out, "forward", a->forward);
    print_line(out, "grace", a->grace);
    for (unsigned i = 0; i < a->files.count; i++) {
        print_line(out, a->files.list[i].name + 1, a->files.list[i].value);
    }
    if (a->timeout_s != 0) {
        fprintf(out, "timeout %u\n", a->timeout_s);
    }
}

/* ---- systemd ------------------------------------------------------------- */

/* Prints a quoted argument of a command line, after a space. */
static void print_argument(FILE *out, const char *word, bool is_unit)
{
    fputs(" \"", out);
    for (const char *at = word; *at != '\0'; at++) {
        if (*at == '%' || *at == '$') {
            fputc(*at, out);
        } else if (*at == '\\' || *at == '"') {
            fputc('\\', out);
        }
        fputc(*at, out);
        if (is_unit && *at == '@' && at + 1 == strrchr(word, '.')) {
            fputc('*', out);
        }
    }
    fputc('"', out);
}

static void print_systemctl(const struct application *a, const char *command,
                            bool only_services, FILE *out)
{
    fprintf(out, "ExecStopPost=-%s", command);
    for (unsigned i = 0; i < a->n_units; i++) {
        if (a->units[i].singleton &&
            (!only_services || unit_is(a->units[i].name, ".service"))) {
            print_argument(out, a->units[i].name, true);
        }
    }
    fputc('\n', out);
}

/* The units' own ExecStopPost= needs the environment file, which systemd
 * removes after the last of these commands. The second kill is for a service
 * that has restarted before its stop was queued. */
static void print_last_commands(const struct application *a, FILE *out)
{
    fprintf(out,
            "# The units must not outlive the lease if the companion dies."
            "\nExecStopPost=-rm -f /run/" COMPANION_PREFIX
            "%s/" COMPANION_ACTIVE "\n",
            a->name);
    print_systemctl(a, "systemctl kill --quiet --signal=KILL", true, out);
    print_systemctl(a, "systemctl stop --no-block", false, out);
    print_systemctl(a,
                    "sh -c 'systemctl \"$$@\" 2>/dev/null' - "
                    "kill --signal=KILL --kill-who=main",
                    true, out);
    print_systemctl(a, "systemctl stop", true, out);
}

/* systemd forgets how a service has ended unless another unit refers to it. */
static void print_references(const struct application *a, FILE *out)
{
    for (const struct application_unit *u = a->units; u < a->units + a->n_units;
         u++) {
        if (!u->on_demand && unit_is(u->name, ".service")) {
            fprintf(out, "Before=%s\n", u->name);
        }
    }
}

void application_print_companion(const struct application *a,
                                 const char *program, const char *path,
                                 const char *node_unit, FILE *out)
{
    fprintf(out, "[Unit]\nDescription=Marmot's companion of %s\nAfter=%s\n",
            a->name, node_unit);
    print_references(a, out);
    fprintf(out,
            "StartLimitIntervalSec=0\n\n[Service]\nType=notify\n"
            "ExecStart=%s companion",
            program);
    print_argument(out, path, false);
    fprintf(out,
            "\nRestart=always\nRestartSec=2\nKillMode=mixed\n"
            "TimeoutStopSec=%u\nWatchdogSec=30\nWatchdogSignal=SIGKILL\n"
            "RuntimeDirectory=" COMPANION_PREFIX
            "%s\nStateDirectory=" COMPANION_PREFIX "%s\n",
            a->timeout_s + 90, a->name, a->name);
    if (application_count_singletons(a) > 0) {
        print_last_commands(a, out);
    }
    fputs("\n[Install]\nWantedBy=multi-user.target\n", out);
}

/* Sockets, timers and paths start before all services, so they cannot wait for
 * the companion. */
void application_print_drop_in(const struct application *a,
                               const struct application_unit *unit, FILE *out)
{
    bool is_service = strcmp(strrchr(unit->name, '.'), ".service") == 0;

    fprintf(out, "[Unit]\nConditionPathExists=%s" COMPANION_PREFIX "%s/%s\n",
            unit->singleton ? "/run/" : "!/var/lib/", a->name,
            unit->singleton ? COMPANION_ACTIVE : COMPANION_STOPPED);
    if (is_service) {
        fprintf(out, "After=" COMPANION_PREFIX "%s.service\n", a->name);
    }
    if (is_service && unit->singleton) {
        fprintf(out,
                "\n[Service]\nEnvironmentFile=/run/" COMPANION_PREFIX
                "%s/" COMPANION_ENVIRONMENT "\n",
                a->name);
    }
}

bool application_write_state(int directory, const char *name, const char *text,
                             mode_t mode)
{
    int fd = openat(directory, DRAFT, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
                    mode);
    bool written = fd >= 0 && dprintf(fd, "%s", text) >= 0 &&
                   renameat(directory, DRAFT, directory, name) == 0;

    if (!written) {
        fprintf(stderr, "marmot: cannot write the companion's file %s: %s\n",
                name, strerror(errno));
    }
    close_if_open(fd);
    return written;
}

enum application_state application_read_state(const char *name, char *text,
                                              size_t size)
{
    enum application_state found = APPLICATION_UNKNOWN;
    char path[PATH_MAX], *content, *rest;

    snprintf(path, sizeof path, "/run/" COMPANION_PREFIX "%s/" COMPANION_STATE,
             name);
    snprintf(text, size, COMPANION_PREFIX "%s.service is not running", name);
    content = rest = read_text(path);
    (void)strsep(&rest, " ");
    for (enum application_state s = 0; rest != NULL && s < APPLICATION_STATES;
         s++) {
        if (strcmp(content, application_state_name(s)) == 0) {
            found = s;
            snprintf(text, size, "%.*s", (int)strcspn(rest, "\n"), rest);
        }
    }
    free(content);
    return found;
}
