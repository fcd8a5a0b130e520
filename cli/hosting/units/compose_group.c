#include "cli/hosting/units/compose_group.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "base/service_manager.h"
#include "base/subprocess.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/connected.h"
#include "hosting/companion/application.h"
#include "hosting/contract/unit_lock.h"
#include "vfs/client/guest_singleton.h"

#define RESTART_DELAY_S 2
/* A server that fails this soon fails the start, so marmot connect sees it. */
#define EARLY_S 3
/* A server keeps crashing if it fails within STABLE_S of its start, and another
 * failure is less than REPEAT_S old. The companion then counts the failures of
 * the unit. */
#define STABLE_S 20
#define REPEAT_S 60
/* A container that someone has created may wait this long for no reason. */
#define CREATED_S 30
/* After docker compose down or stop, the user has this long to run up. */
#define QUIET_S 10
#define LOOK_AGAIN_MS 1000
#define LOG_PREFIX "<" COMPOSE_LOG_PRIORITY ">"

/* The result of a step, which is also the exit status of its process. */
enum result { SETTLED, FAILED, UNSETTLED, TERMINATED };

struct runner {
    struct compose project;
    struct compose_group group;
    int signals; /* This signalfd has SIGTERM and SIGCHLD. */
    time_t started_at, event_at;
};

bool compose_group_has(const struct compose_group *g, const char *service)
{
    return g->only.count > 0 ? strings_has(&g->only, service)
                             : !strings_has(&g->except, service);
}

static const char *runtime_file(const struct compose_group *g,
                                const char *suffix)
{
    return kept_format("/run/" COMPOSE_RUNTIME "/%s%s", g->name, suffix);
}

/* ---- the command line ---------------------------------------------------- */

/* MODE GROUP PROJECT OWN-FILE, and then these lists with commas, or "-". */
enum {
    WORD_FILES = 4,
    WORD_KNOWN,
    WORD_MARMOT,
    WORD_SERVERS,
    WORD_ONLY,
    WORD_EXCEPT,
    WORD_SINGLETON,
    WORD_COUNT
};

static const char *word_of(const struct strings *l)
{
    return l->count > 0 ? strings_join(l, ",") : "-";
}

static struct strings list_of(const char *word)
{
    struct strings l = {0};

    strings_add_split(&l, strcmp(word, "-") != 0 ? word : "", ",");
    return l;
}

const char *compose_group_command(const struct compose_group *g,
                                  const struct compose *p, const char *mode)
{
    return kept_format(
        "%s compose-unit -- %s %s %s %s %s %s %s %s %s %s %s",
        install_program(), mode, g->name, p->name, p->own, word_of(&p->files),
        word_of(&g->known), word_of(&g->with_marmot), word_of(&g->servers),
        word_of(&g->only), word_of(&g->except), word_of(&g->singleton));
}

/* ---- the state file ------------------------------------------------------ */

const char *compose_group_state_file(const struct compose_group *g)
{
    return runtime_file(g, ".yaml");
}

/* Compose would take a single $ for a variable. */
const char *compose_group_quote(const char *text)
{
    char *doubled = kept_alloc(2 * strlen(text) + 1), *to = doubled;
    json_t *string;

    for (; *text != '\0'; text++) {
        *to++ = *text;
        if (*text == '$') {
            *to++ = '$';
        }
    }
    string = json_string_nocheck(doubled);
    to = kept(json_dumps(string, JSON_ENCODE_ANY));
    json_decref(string);
    return to != NULL ? to : "\"\"";
}

/* Docker has not described an image, which may be yet to be pulled.
 * Each step has its own process, so nothing resets this. */
static bool lacks_image;

/* Returns the LD_PRELOAD that the service has without Marmot, or NULL. */
static const char *own_preload(const struct compose *p, const char *service)
{
    const char *own =
        field_string(compose_setting(p, service, "environment"), "LD_PRELOAD");
    const char *image = json_string_value(compose_setting(p, service, "image"));
    const json_t *config;
    struct strings argv;

    if (own != NULL) {
        return own;
    }
    argv = compose_docker(
        p, kept_format("image inspect --format={{.Config|json}} %s",
                       image ? image : kept_format("%s-%s", p->name, service)));
    config = kept_json(system_ask(NULL, argv.items));
    lacks_image = lacks_image || config == NULL;
    return container_variable(config, "LD_PRELOAD");
}

/* The override file still has a service that the user has removed, and Compose
 * would refuse it without an image. Returns NULL after an error. */
static const char *running_entry(const struct compose_group *g,
                                 const struct compose *p, const char *service)
{
    const char *preload;

    if (!strings_has(&p->services, service)) {
        return "{image: removed, profiles: [marmot-removed]}";
    }
    if (!strings_has(&g->with_marmot, service)) {
        return "{}";
    }
    preload = container_preload(own_preload(p, service));
    return preload != NULL ? kept_format("{environment: [%s]}",
                                         compose_group_quote(preload))
                           : NULL;
}

static const char *state_text(const struct compose_group *g,
                              const struct compose *p, bool runs)
{
    const char *text = "services:\n";

    for (unsigned i = 0; text != NULL && i < g->known.count; i++) {
        const char *service = g->known.items[i];
        const char *entry = runs ? running_entry(g, p, service)
                                 : "{scale: 0, deploy: {replicas: 0}}";

        text = entry ? kept_format("%s  \"%s\": %s\n", text, service, entry)
                     : NULL;
    }
    return text;
}

bool compose_group_write_state(const struct compose_group *g,
                               const struct compose *p, bool runs)
{
    const char *text = state_text(g, p, runs);

    return text != NULL &&
           system_write_quietly(compose_group_state_file(g), text);
}

/* Returns true only if the state file is known to have another text. */
static bool state_differs(const struct runner *r, bool runs)
{
    const char *text = state_text(&r->group, &r->project, runs);
    const char *now =
        kept(system_read_text(compose_group_state_file(&r->group)));

    return text != NULL && now != NULL && !lacks_image &&
           strcmp(text, now) != 0;
}

/* ---- starting and stopping ----------------------------------------------- */

static bool run_docker(const struct runner *r, const char *words)
{
    return system_run(NULL, compose_docker(&r->project, words).items);
}

/* Returns the arguments of docker compose that select the group. */
static const char *selection(const struct runner *r)
{
    struct strings services = {0};

    for (unsigned i = 0; i < r->project.services.count; i++) {
        if (compose_group_has(&r->group, r->project.services.items[i])) {
            strings_add(&services, r->project.services.items[i]);
        }
    }
    return strings_join(&services, " ");
}

/* The start uses the images of this host, whatever pull_policy says.
 *
 * An old container may belong to a network that has been pruned. The new one
 * inherits its anonymous volumes, unless another host has run the singleton: a
 * cache such as Redis would then serve rows that have changed since. The flag
 * -V makes Compose create new ones. */
static enum result start(struct runner *r)
{
    bool is_part = r->group.only.count + r->group.except.count > 0;
    const char *mark =
        kept_format("/var/lib/" COMPANION_PREFIX "%s/" COMPANION_ELSEWHERE,
                    word_of(&r->group.singleton));
    bool is_outdated = system_exists(mark);

    if (!compose_read_config(&r->project) ||
        !compose_group_write_state(&r->group, &r->project, true) ||
        !compose_command(
            &r->project, true,
            kept_format("up -d --force-recreate --pull never --no-build %s%s%s",
                        is_outdated ? "-V " : "", is_part ? "--no-deps " : "",
                        is_part ? selection(r) : ""))) {
        return FAILED;
    }
    if (is_outdated) {
        (void)unlink(mark);
    }
    return SETTLED;
}

/* Finds the containers of the group that have not ended. */
static bool find_running(const struct runner *r, struct strings *ids)
{
    const json_t *all = compose_containers(&r->project);

    *ids = (struct strings){0};
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);

        if (!compose_has_ended(c) &&
            compose_group_has(&r->group, compose_label(c, "service"))) {
            strings_add(ids, field_text(c, "Id"));
        }
    }
    return all != NULL;
}

/* Compose knows the order. It misses containers that its files no longer have,
 * and all of them if it cannot read the files. */
static bool stop(struct runner *r)
{
    struct strings ids;

    if (find_running(r, &ids) && ids.count > 0 &&
        compose_read_config(&r->project)) {
        (void)compose_command(&r->project, true,
                              kept_format("stop %s", selection(r)));
    }
    return find_running(r, &ids) &&
           (ids.count == 0 ||
            run_docker(r, kept_format("stop %s", strings_join(&ids, " "))));
}

/* The next start replaces the containers, and with them their logs. */
static void print_log(const struct runner *r, const json_t *container)
{
    const char *error =
        field_text(json_object_get(container, "State"), "Error");
    struct strings argv = {0};
    char *text;

    if (error[0] != '\0') {
        printf(LOG_PREFIX "%s cannot start: %s\n",
               compose_label(container, "service"), error);
        return;
    }
    strings_append(&argv, WORDS("sh", "-c", "\"$@\" 2>&1", "-"));
    strings_append(&argv, r->project.engine.items);
    strings_append(&argv,
                   WORDS("logs", "--tail=12", field_text(container, "Id")));
    text = kept(system_ask(NULL, argv.items));
    printf(LOG_PREFIX "%s has exited with status %d. Its last lines:\n",
           compose_label(container, "service"), compose_exit_code(container));
    for (const char *line; (line = strsep(&text, "\n")) != NULL;) {
        printf(LOG_PREFIX "%s\n", line);
    }
}

static void print_failures(const struct runner *r)
{
    const json_t *all = compose_containers(&r->project);

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);
        const char *service = compose_label(c, "service");

        if (compose_has_failed(c) && compose_group_has(&r->group, service)) {
            print_log(r, c);
        }
    }
}

/* ---- watching the servers ------------------------------------------------ */

static bool is_quiet(const struct runner *r)
{
    return time(NULL) - r->event_at >= QUIET_S;
}

/* Returns true if a docker compose up of the user may still start a container:
 * a job runs, a health check is pending, or a container has just changed. */
static bool may_be_updating(const struct runner *r, const json_t *all)
{
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);
        const json_t *health =
            json_object_get(json_object_get(c, "State"), "Health");

        if (compose_age_s(c, "Created") < CREATED_S ||
            (!compose_has_ended(c) &&
             (compose_is_job(&r->project, compose_label(c, "service")) ||
              strcmp(field_text(health, "Status"), "starting") == 0))) {
            return true;
        }
    }
    return !is_quiet(r);
}

/* Notes a failure, and returns true if the service's previous one was recent.
 */
static bool is_repeated_failure(const struct runner *r, const char *service)
{
    const char *stamp =
        runtime_file(&r->group, kept_format("+%s.failed", service));
    struct stat st;
    bool is_recent =
        stat(stamp, &st) == 0 && time(NULL) - st.st_mtime < REPEAT_S;

    (void)system_write_quietly(stamp, "");
    return is_recent;
}

/* Returns true if Docker will not restart a service that has ended with a
 * server `ended_s` ago, as after docker compose stop. */
static bool has_lost_service(const struct runner *r, const json_t *all,
                             time_t ended_s)
{
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);
        const char *service = compose_label(c, "service");

        if (compose_has_ended(c) &&
            compose_age_s(c, "FinishedAt") < ended_s + STABLE_S &&
            compose_group_has(&r->group, service) &&
            !strings_has(&r->group.servers, service) &&
            !compose_is_job(&r->project, service)) {
            return true;
        }
    }
    return false;
}

static enum result restart(const struct runner *r, const json_t *all,
                           const json_t *c)
{
    const char *service = compose_label(c, "service");
    time_t ended_s = compose_age_s(c, "FinishedAt");

    if (compose_has_failed(c) &&
        time(NULL) - ended_s - r->started_at < EARLY_S) {
        return FAILED;
    }
    if (ended_s >= 0 && ended_s < RESTART_DELAY_S) {
        return UNSETTLED;
    }
    if (has_lost_service(r, all, ended_s)) {
        if (!is_quiet(r)) {
            return UNSETTLED;
        }
        printf("%s and other services have ended, so all restart.\n", service);
        return FAILED;
    }
    if (compose_has_failed(c) && is_repeated_failure(r, service) &&
        compose_age_s(c, "StartedAt") - ended_s < STABLE_S) {
        system_fail("%s keeps crashing", service);
        return FAILED;
    }
    printf("%s has exited with status %d, and starts again.\n", service,
           compose_exit_code(c));
    return run_docker(r, kept_format("start %s", field_text(c, "Id")))
               ? UNSETTLED
               : FAILED;
}

/* A new container that has not started belongs to a command of the user, which
 * may be waiting for a migration. */
static enum result look_at(const struct runner *r, const json_t *all,
                           const char *server)
{
    const json_t *ended = NULL;
    bool exists = false, is_replaced = false;

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *c = json_array_get(all, i);

        if (strcmp(compose_label(c, "service"), server) == 0) {
            exists = true;
            ended = compose_has_ended(c) ? c : ended;
            is_replaced |= compose_has_ended(c) &&
                           strcmp(compose_state(c, "Status"), "exited") != 0;
        }
    }
    if (exists && !is_replaced) {
        return ended != NULL ? restart(r, all, ended) : SETTLED;
    }
    if (may_be_updating(r, all)) {
        return UNSETTLED;
    }
    system_fail("%s has no container that has started", server);
    return FAILED;
}

/* The user may have changed the project, or be editing its files. */
static enum result look(struct runner *r)
{
    const json_t *all = compose_containers(&r->project);
    bool has_config = all != NULL && compose_read_config(&r->project);
    enum result result = all != NULL ? SETTLED : UNSETTLED;

    for (unsigned i = 0; all != NULL && i < r->group.servers.count; i++) {
        enum result one = look_at(r, all, r->group.servers.items[i]);

        if (one == FAILED) {
            return FAILED;
        }
        result = one == UNSETTLED ? one : result;
    }
    if (result == SETTLED && has_config && state_differs(r, true)) {
        puts(
            "A service was removed or has another LD_PRELOAD, so all restart.");
        return FAILED;
    }
    return result;
}

/* ---- the runner ---------------------------------------------------------- */

static pid_t fork_with_signals(void)
{
    const sigset_t none = SIGNAL_SET(0);
    pid_t child = subprocess_fork(0, &none);

    if (child >= 0) {
        (void)setpgid(child, 0);
    }
    return child;
}

static bool is_terminated(const struct runner *r)
{
    struct signalfd_siginfo info;

    return read(r->signals, &info, sizeof info) != sizeof info ||
           info.ssi_signo == SIGTERM;
}

/* A step has a process of its own, so that SIGTERM can interrupt it, and so
 * that its memory is freed (hosting/systemd/strings.h). */
static enum result take(struct runner *r, enum result (*step)(struct runner *))
{
    pid_t child = fork_with_signals();
    int status = -1;

    if (child == 0) {
        _exit((int)step(r));
    }
    while (child > 0 && waitpid(child, &status, WNOHANG) == 0) {
        if (is_terminated(r)) {
            kill(-child, SIGKILL);
            (void)waitpid(child, NULL, 0);
            return TERMINATED;
        }
    }
    return WIFEXITED(status) ? (enum result)WEXITSTATUS(status) : FAILED;
}

/* Returns a pipe with a line for each container that starts or ends, or -1. */
static int open_events(const struct runner *r, pid_t *writer)
{
    struct strings argv = compose_docker(
        &r->project,
        kept_format("events --since=%lld --format=. --filter=event=start "
                    "--filter=event=die --filter=event=destroy "
                    "--filter=label=" COMPOSE_LABEL "oneoff=False "
                    "--filter=label=" COMPOSE_LABEL "project=%s",
                    (long long)time(NULL), r->project.name));
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -1;
    }
    *writer = fork_with_signals();
    if (*writer == 0) {
        (void)dup2(ends[1], STDOUT_FILENO);
        execvp(argv.items[0], (char *const *)argv.items);
        _exit(EXIT_FAILURE);
    }
    close(ends[1]);
    return ends[0];
}

static enum result watch(struct runner *r)
{
    pid_t writer = -1;
    struct pollfd p[] = {{.fd = r->signals, .events = POLLIN},
                         {.fd = open_events(r, &writer), .events = POLLIN}};
    enum result result = p[1].fd < 0 ? FAILED : UNSETTLED;
    char lines[4096];

    while (result == SETTLED || result == UNSETTLED) {
        int ready = poll(p, 2, result == SETTLED ? -1 : LOOK_AGAIN_MS);

        if (ready > 0 && p[0].revents != 0) {
            result = is_terminated(r) ? TERMINATED : result;
        } else if (ready > 0 && read(p[1].fd, lines, sizeof lines) <= 0) {
            system_fail("the connection to Docker has ended");
            result = FAILED;
        } else {
            r->event_at = ready > 0 ? time(NULL) : r->event_at;
            result = take(r, look);
        }
    }
    if (writer > 0) {
        kill(writer, SIGKILL);
    }
    return result;
}

static bool run(struct runner *r)
{
    const char *manager = getenv("NOTIFY_SOCKET");
    const char *cleaner =
        kept_format(COMPOSE_CLEANER_PREFIX "%s.service", r->group.name);
    int lock = unit_lock_hold(runtime_file(&r->group, "/lock"),
                              getenv(SINGLETON_VARIABLE));
    enum result result;
    const sigset_t handled = SIGNAL_SET(SIGTERM, SIGCHLD);

    if (lock < 0) {
        return system_fail("cannot lock %s: %s",
                           runtime_file(&r->group, "/lock"), strerror(-lock));
    }
    if (!system_run(NULL, WORDS("env", "-u", "NOTIFY_SOCKET", "systemctl",
                                "--no-block", "restart", cleaner))) {
        return false;
    }
    sigprocmask(SIG_BLOCK, &handled, NULL);
    r->signals = signalfd(-1, &handled, SFD_CLOEXEC);
    result = take(r, start);
    if (result == SETTLED) {
        r->started_at = time(NULL);
        service_manager_ready(manager);
        result = watch(r);
        (void)service_manager_notify(manager, "STOPPING=1");
    }
    if (result != TERMINATED) {
        print_failures(r);
    }
    return stop(r) &&
           compose_group_write_state(&r->group, &r->project, false) &&
           result == TERMINATED;
}

/* After an orderly stop, marmot connect or the user may be starting the project
 * without Marmot. */
static bool clean(struct runner *r, bool has_waited)
{
    return (has_waited && !state_differs(r, false)) ||
           (compose_group_write_state(&r->group, &r->project, false) &&
            stop(r));
}

/* Selects the node whose application has the group. */
static bool select_node(const struct compose_group *g)
{
    const char *unit = kept_format(COMPOSE_UNIT_PREFIX "%s.service", g->name);
    unsigned count;
    struct host_node *all = host_node_list(&count);
    bool found = false;

    for (unsigned i = 0; !found && i < count; i++) {
        node_service_select(&all[i]);
        found = connected_find(connected_list(), unit) != NULL;
    }
    free(all);
    return found;
}

/* Both processes work only while they hold the group's mutex. */
int compose_group_main(int argc, char *const argv[])
{
    struct runner *r = kept_alloc(sizeof *r);
    const char *path;
    bool has_waited;
    int mutex;

    if (argc != WORD_COUNT || getenv("RUNTIME_DIRECTORY") == NULL) {
        system_fail(
            "only systemd can run this command. marmot connect creates its "
            "unit");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    compose_init(&r->project, kept(realpath(".", NULL)));
    r->project.name = argv[2];
    r->project.own = argv[3];
    r->project.files = list_of(argv[WORD_FILES]);
    r->group = (struct compose_group){argv[1],
                                      list_of(argv[WORD_KNOWN]),
                                      list_of(argv[WORD_MARMOT]),
                                      list_of(argv[WORD_SERVERS]),
                                      list_of(argv[WORD_ONLY]),
                                      list_of(argv[WORD_EXCEPT]),
                                      list_of(argv[WORD_SINGLETON])};
    /* Without the user, a start fails, and a stop does without Compose. */
    if (select_node(&r->group)) {
        (void)compose_trust_init(&r->project.trust);
    }
    path = runtime_file(&r->group, ".mutex");
    mutex = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    has_waited = mutex < 0 || flock(mutex, LOCK_EX | LOCK_NB) != 0;
    if (mutex < 0 || flock(mutex, LOCK_EX) != 0) {
        return !system_fail("cannot lock %s: %s", path, strerror(errno));
    }
    return !(strcmp(argv[0], "run") == 0 ? run(r) : clean(r, has_waited));
}
