/* Runs one inspection. It checks that Marmot's drop-ins are in place, that the
 * required units can be loaded, and that each service has its working
 * directory, its programs and LD_PRELOAD. It also checks that the main process
 * of a running service has loaded Marmot. The results are:
 *
 * - A problem, which is a message for the user. It is an obstacle if it would
 *   keep the singleton from working. The first obstacle is reported, or else
 *   the first problem.
 * - A fault for each running unit that lacks Marmot, is unhealthy, or must
 *   restart after an outage.
 * - A doubt, if systemd or a container engine did not answer.
 * - The version: a sum of digests of the services' settings, programs, symbolic
 *   links and images, or 0 if a part is missing.
 *
 * The memo is a JSON object that carries expensive results to the next
 * inspection. Each is stored with a stamp, a hash of file metadata, and is
 * computed again when the stamp changes. */
#include "cli/hosting/companion/inspector.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/drivers.h"
#include "base/json_fields.h"
#include "base/listing.h"
#include "base/local_files.h"
#include "base/process_facts.h"
#include "base/program_file.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/processes.h"
#include "hosting/contract/library_name.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit_environment.h"
#include "hosting/systemd/variables.h"

#define REPEAT "Repeat marmot connect on that host"
/* A process maps the library a moment after it has executed a program. */
#define LOADING_US 300000u

void inspector_select_node(const char *path)
{
    unsigned count;
    struct host_node *all = host_node_list(&count);

    for (unsigned i = 0; i < count; i++) {
        char directory[PATH_MAX];

        application_directory(all[i].config, directory);
        if (local_files_covers(WORDS(directory), 1, path)) {
            node_service_select(&all[i]);
        }
    }
    free(all);
}

/* The first obstacle is reported, or else the first problem. */
static void note_problem(struct inspector *i, bool is_obstacle)
{
    struct findings *out = i->out;

    if (out->problem[0] == '\0' || (is_obstacle && !out->is_obstacle)) {
        snprintf(out->problem, sizeof out->problem, "%s",
                 system_last_failure());
        out->is_obstacle = is_obstacle;
    }
}

void inspector_blame(struct inspector *i, unsigned index)
{
    note_problem(i, unit_is_essential(&i->application->units[index]));
}

void inspector_warn(struct inspector *i)
{
    note_problem(i, false);
}

void inspector_refute(struct inspector *i)
{
    note_problem(i, false);
    i->out->is_refuted = true;
}

void inspector_disqualify(struct inspector *i)
{
    note_problem(i, true);
    i->out->uses_substitute = true;
    i->out->is_refuted |= i->parts != NULL;
}

void inspector_doubt(struct inspector *i)
{
    snprintf(i->out->doubt, sizeof i->out->doubt, "%s", system_last_failure());
}

const char *inspector_errors(void)
{
    const char *text = kept(system_read_text("/proc/self/fd/2"));

    return text != NULL ? text : "";
}

uint32_t inspector_stamp(const char *pattern)
{
    glob_t found = {0};
    uint32_t stamp = 0;

    (void)glob(pattern, GLOB_BRACE, NULL, &found);
    for (size_t k = 0; k < found.gl_pathc; k++) {
        struct stat st = {0};

        (void)stat(found.gl_pathv[k], &st);
        stamp = XXH32((uint64_t[]){st.st_ino, (uint64_t)st.st_size,
                                   (uint64_t)st.st_ctim.tv_sec,
                                   (uint64_t)st.st_ctim.tv_nsec},
                      4 * sizeof(uint64_t), stamp) |
                1;
    }
    globfree(&found);
    return stamp;
}

/* ---- what a start needs -------------------------------------------------- */

/* Returns true unless `path` may appear only when the service starts. */
static bool is_permanent(const struct service *s, const char *path)
{
    const struct unit *u = s->unit;
    const char *const created[] = {u->state_directory, u->cache_directory,
                                   u->logs_directory};
    static const char *const parents[] = {"/var/lib", "/var/cache", "/var/log"};
    struct strings tops = {0};

    strings_append(&tops, WORDS("/run", "/var/run", "/tmp", "/var/tmp"));
    for (size_t k = 0; k < sizeof created / sizeof *created; k++) {
        struct strings names = unit_words(created[k]);

        for (unsigned n = 0; n < names.count; n++) {
            strings_add(&tops,
                        kept_format("%s/%s", parents[k], names.items[n]));
        }
    }
    return !local_files_covers(tops.items, tops.count, path);
}

/* Such a service sees other files than this process. */
static bool has_own_files(const struct unit *u)
{
    return u->root_directory[0] != '\0' || u->root_image[0] != '\0' ||
           u->bind_paths[0] != '\0' || u->read_only_bind_paths[0] != '\0' ||
           u->search_path[0] != '\0';
}

static bool is_missing(const char *path)
{
    return access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

static bool check_directory(const struct service *s)
{
    const char *path = s->unit->working_directory;

    return path[0] != '/' || !is_permanent(s, path) || !is_missing(path) ||
           system_fail(
               "%s, the WorkingDirectory of %s, is missing. Create or mount it",
               path, s->name);
}

/* The user may control the path, so root does not read the file. */
static uint32_t digest_program(struct inspector *i, const struct service *s,
                               const char *path)
{
    const json_t *known = json_object_get(i->memo, path);
    json_int_t stamp = inspector_stamp(path);
    const char *sum;

    if (json_integer_value(json_array_get(known, 0)) == stamp) {
        return (uint32_t)json_integer_value(json_array_get(known, 1));
    }
    sum = kept(system_ask(
        &s->user,
        WORDS("sh", "-c", "test ! -r \"$0\" || cksum <\"$0\"", path)));
    if (sum == NULL) {
        i->is_incomplete = true;
        return 0;
    }
    json_object_set_new(i->memo, path,
                        json_pack("[I, I]", stamp, (json_int_t)atoll(sum)));
    return (uint32_t)atoll(sum);
}

/* A deployment often switches a link, such as current -> releases/7. */
static uint32_t digest_links(const struct service *s)
{
    struct strings words = {0}, directories = {0};
    uint32_t sum = 0;

    strings_add_split(&words, kept(drop_in_values(s->lines, "ExecStart")),
                      " \t\n\"'=");
    strings_add(&directories, s->unit->working_directory);
    for (unsigned k = 0; k < words.count; k++) {
        strings_add(&directories, kept_directory(words.items[k]));
    }
    for (unsigned k = 0; k < directories.count; k++) {
        const char *given = directories.items[k];
        char target[PATH_MAX];

        if (given[0] == '/' && is_permanent(s, given) &&
            realpath(given, target) != NULL && strcmp(given, target) != 0) {
            sum += XXH32(target, strlen(target), 0);
        }
    }
    return sum;
}

static bool check_programs(struct inspector *i, const struct service *s)
{
    struct strings programs = service_programs(s, "ExecStart");

    for (unsigned k = 0; k < programs.count; k++) {
        const char *name = programs.items[k];
        char path[PATH_MAX];

        if (strpbrk(name, "%$\\") != NULL) {
            continue; /* systemd would replace a part of it. */
        }
        if (program_file_find(name, path)) {
            i->version += digest_program(i, s, path);
        } else if (is_permanent(s, name)) {
            return system_fail(
                "%s, the program of %s, is missing or not executable. Install "
                "it",
                name, s->name);
        }
    }
    return true;
}

/* marmot run sets LD_PRELOAD itself. */
static bool check_environment(const struct service *s)
{
    struct unit u = *s->unit;
    struct strings files = {0}, permanent = {0}, variables = {0};
    const char *preload;

    strings_add_split(&files, u.environment_files, "\n");
    for (unsigned k = 0; k < files.count; k++) {
        if (is_permanent(s, files.items[k])) {
            strings_add(&permanent, files.items[k]);
        }
    }
    u.environment_files = strings_join(&permanent, "\n");
    if (!unit_environment_own(&u, &s->user, &variables)) {
        return false;
    }
    preload = variables_get(&variables, "LD_PRELOAD");
    return s->is_wrapped ||
           (preload != NULL && strstr(preload, LIBRARY_PRELOAD) != NULL) ||
           system_fail(
               "a setting of %s replaces LD_PRELOAD, so it could not write. "
               "Move LD_PRELOAD from its EnvironmentFile= to Environment=, and "
               "repeat marmot connect on that host",
               s->name);
}

static void add_requirements(const struct inspector *i, unsigned index,
                             struct strings *names)
{
    const struct unit *u = &i->units[index];
    struct strings words = unit_words(
        kept_format("%s %s %s", u->required, u->requisite, u->binds_to));

    for (unsigned k = 0; k < words.count; k++) {
        if ((unit_is(words.items[k], ".mount") ||
             unit_is(words.items[k], ".service")) &&
            strcmp(words.items[k], "-.mount") != 0 &&
            !unit_is_template(i->application->units[index].name) &&
            application_find_unit(i->application, words.items[k]) == NULL) {
            strings_add(names, words.items[k]);
        }
    }
}

static void blame_dependents(struct inspector *i, const char *required,
                             const char *fault)
{
    for (unsigned k = 0; k < i->application->n_units; k++) {
        struct strings names = {0};

        add_requirements(i, k, &names);
        if (strings_has(&names, required)) {
            system_fail(
                "%1$s requires %2$s, which %3$s. See systemctl status %2$s",
                i->units[k].name, required, fault);
            inspector_blame(i, k);
        }
    }
}

/* One call of systemctl reads the requirements of all units. A mount that is
 * merely inactive starts with the unit. A service that could be loaded stays
 * loaded until systemd reloads its units. */
static void check_requirements(struct inspector *i)
{
    json_int_t stamp = inspector_stamp(LOAD_STAMP);
    struct strings names = {0};
    const struct unit *all;

    for (unsigned k = 0; k < i->application->n_units; k++) {
        add_requirements(i, k, &names);
    }
    if (names.count == 0 ||
        (stamp != 0 && stamp == field_integer(i->memo, "required"))) {
        return;
    }
    all = unit_read_all(&names);
    if (all == NULL) {
        inspector_doubt(i);
        return;
    }
    for (unsigned k = 0; k < names.count; k++) {
        if (strcmp(all[k].load, "loaded") != 0) {
            blame_dependents(i, names.items[k], "cannot be loaded");
            stamp = 0;
        } else if (unit_is(all[k].name, ".mount")) {
            if (strcmp(all[k].active, "failed") == 0) {
                blame_dependents(i, names.items[k], "has failed");
            }
            stamp = 0;
        }
    }
    json_object_set_new(i->memo, "required", json_integer(stamp));
}

/* ---- the running service ------------------------------------------------- */

/* Returns false also if the process has gone, or has no memory any more. */
static bool lacks_marmot(const char *pid)
{
    bool is_read = false;

    for_each_line (l, kept_format("/proc/%s/maps", pid)) {
        if (process_facts_has_loaded(l.text, "/" LIBRARY_PRELOAD) ||
            strstr(l.text, "/bin/marmot") != NULL) {
            return false;
        }
        is_read = true;
    }
    return is_read;
}

/* systemd puts the name in parentheses until it executes the program. */
static bool is_systemd(const char *pid)
{
    const char *name =
        kept(system_read_text(kept_format("/proc/%s/comm", pid)));

    return name != NULL && (name[0] == '(' || strncmp(name, "systemd", 7) == 0);
}

/* Under marmot run, a daemon may be a static program. */
static void check_process(struct inspector *i, unsigned index, bool is_wrapped)
{
    const struct unit *u = &i->units[index];

    if (atoi(u->pid) == 0 || strcmp(u->active, "active") != 0 ||
        (is_wrapped && strcmp(u->type, "forking") == 0) ||
        !lacks_marmot(u->pid)) {
        return;
    }
    if (is_systemd(u->pid)) {
        i->out->is_early = true;
        return;
    }
    usleep(LOADING_US);
    if (lacks_marmot(u->pid)) {
        i->out->faults[index] = UNIT_FAULT_LACKS_MARMOT;
    }
}

/* ---- the units ----------------------------------------------------------- */

static void check_service(struct inspector *i, unsigned index,
                          const char *drop_in)
{
    struct service s;
    bool is_read = service_read(&s, &i->units[index]), is_complete;

    s.is_wrapped = drop_in_is_wrapping(drop_in);
    check_process(i, index, s.is_wrapped);
    is_complete = is_read && (has_own_files(s.unit) ||
                              (check_directory(&s) && check_programs(i, &s)));
    if (!is_complete || !check_environment(&s)) {
        i->is_incomplete |= !is_complete;
        inspector_blame(i, index);
    } else if (drop_in_is_outdated(drop_in, s.lines)) {
        system_fail("%s has been edited. " REPEAT
                    ", so that the change takes effect",
                    s.name);
        note_problem(i, false);
    }
    if (is_read && !inspector_check_processes(i, &s)) {
        inspector_refute(i);
    }
    i->version +=
        is_complete ? XXH32(s.lines, strlen(s.lines), digest_links(&s)) : 0;
}

/* The controller reports a unit that systemd cannot load. */
static void check_unit(struct inspector *i, unsigned index)
{
    const struct unit *u = &i->units[index];
    const char *path = kept_format(UNIT_DROP_IN_FORMAT, u->name);
    const char *drop_in = kept(system_read_text(path));

    /* A Compose service is no descendant of its unit. It exits by itself. */
    if (i->order->follows_outage && strcmp(u->active, "active") == 0 &&
        processes_map(u, DRIVER_RESTART_MAPPING)) {
        i->out->faults[index] = UNIT_FAULT_LOST_TRACK;
    }
    if (strcmp(u->load, "loaded") != 0 || u->fragment[0] == '\0') {
        i->is_incomplete |= unit_is(u->name, ".service");
        return;
    }
    if (drop_in == NULL) {
        system_fail(
            "%s has lost Marmot's drop-in, as after systemctl revert. " REPEAT,
            u->name);
        inspector_blame(i, index);
    }
    if (unit_is(u->name, ".service") && !inspector_is_container(u)) {
        check_service(i, index, drop_in != NULL ? drop_in : "");
    }
}

static void check_own_files(struct inspector *i)
{
    const struct application *a = i->application;
    bool has_singletons = application_count_singletons(a) > 0;

    for (unsigned k = 0; k < a->n_container_files; k++) {
        if (!drop_in_has_mark(a->container_files[k])) {
            system_fail("%s is missing, or has lost Marmot's settings. " REPEAT,
                        a->container_files[k]);
            note_problem(i, has_singletons);
        }
    }
    if (!connected_check_address(a)) {
        note_problem(i, application_count_singletons(a) == a->n_units);
    }
}

/* systemd shows only the instances of a template. */
static const struct unit *read_units(const struct application *a)
{
    struct strings names = {0};

    for (unsigned k = 0; k < a->n_units; k++) {
        const char *name = a->units[k].name;

        strings_append(&names,
                       WORDS(unit_is_template(name)
                                 ? kept_format("%smarmot%s", unit_stem(name),
                                               strrchr(name, '.'))
                                 : name));
    }
    return unit_read_all(&names);
}

static void save_memo(const struct inspector *i)
{
    size_t size = sizeof i->out->memo;
    size_t len = json_dumpb(i->memo, i->out->memo, size - 1, JSON_COMPACT);

    i->out->memo[len < size ? len : 0] = '\0';
}

/* Returns a descriptor of the journal. */
static int capture_output(void)
{
    int journal = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    int file = memfd_create("errors", MFD_CLOEXEC);

    (void)dup2(null, STDOUT_FILENO);
    (void)dup2(file, STDERR_FILENO);
    return journal;
}

/* Inspections repeat, so the same problem would fill the journal. */
static void log_errors(const struct inspector *i, int journal)
{
    const char *problem = i->out->problem;
    json_int_t digest = XXH32(problem, strlen(problem), 0);

    if (i->out->drill.failed ||
        (problem[0] != '\0' && digest != field_integer(i->memo, "logged"))) {
        dprintf(journal, "%s", inspector_errors());
    }
    json_object_set_new(i->memo, "logged", json_integer(digest));
}

void inspector_run(const struct inspection_order *order, struct findings *out)
{
    const struct application *a = order->application;
    struct inspector i = {.order = order, .application = a, .out = out};
    int journal = capture_output();

    i.memo = json_loads(out->memo[0] != '\0' ? out->memo : "{}", 0, NULL);
    i.units = read_units(a);
    if (i.units == NULL) {
        inspector_doubt(&i);
        return;
    }
    check_own_files(&i);
    check_requirements(&i);
    for (unsigned k = 0; k < a->n_units; k++) {
        if (!unit_is_template(a->units[k].name)) {
            check_unit(&i, k);
        }
    }
    if (a->n_container_files > 0) {
        inspector_check_containers(&i);
    }
    inspector_ask_running(&i);
    inspector_check_files(&i);
    out->version = i.is_incomplete || i.version == 0 ? 0 : i.version | 1;
    if (order->is_drill) {
        inspector_drill(&i);
    }
    log_errors(&i, journal);
    save_memo(&i);
}
