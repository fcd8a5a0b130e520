/* Starts, watches and stops the processes of each host. Every node and program
 * runs below a keeper, a process that also kills its descendants (keeper.h).
 *
 * A node is reached as NAME.localhost (network.h), bootstraps the cluster with
 * the other two, and logs to a file in its host's directory. The user's program
 * runs under marmot run, with {db}, {dir} and {port} in its arguments replaced
 * by the host's values. Its output arrives through a pipe, and is printed line
 * by line after the host's name.
 *
 * A process that exits is reported, but not restarted. An orderly stop sends
 * SIGTERM, and kills the process if it is still running after 10 s. */
#include "cli/dev/hosts.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/out_of_memory.h"
#include "base/process_tree.h"
#include "cli/dev/child.h"
#include "cli/dev/control.h"
#include "cli/dev/keeper.h"
#include "cli/dev/redirect.h"
#include "cli/internal.h"

#define HEALTHY_MS 60000u
#define PROGRESS_MS 5000u
#define STOP_MS 10000u
#define STEP_MS 20
#define CRASH_FILE "crash"
#define DRAIN_READS 64u
#define PAUSE_ROUNDS 3u

void host_path(const struct hosts *all, const struct host *h, const char *file,
               char out[HOST_PATH_BYTES])
{
    snprintf(out, HOST_PATH_BYTES, "%s/%c/%s", all->directory, h->name, file);
}

void host_database(const struct hosts *all, const struct host *h,
                   const char *file, char out[HOST_PATH_BYTES])
{
    snprintf(out, HOST_PATH_BYTES, "%s/%c/data/%s", all->directory, h->name,
             file);
}

void host_pane(const struct host *h, char out[32])
{
    snprintf(out, 32, "127.0.0.1:%u", h->pane_port);
}

bool host_is_available(const struct host *h)
{
    return h->node != 0 && !h->shared->cut && !h->shared->paused;
}

unsigned hosts_available(const struct hosts *all)
{
    unsigned count = 0;

    for (unsigned i = 0; i < HOSTS; i++) {
        count += host_is_available(&all->list[i]);
    }
    return count;
}

/* ---- starting ------------------------------------------------------------ */

/* A variable such as MARMOT_ARCHIVE would tie these nodes to a real cluster. */
static void clear_node_variables(void)
{
    for (char **at = environ; *at != NULL;) {
        char name[128];

        snprintf(name, sizeof name, "%.*s", (int)strcspn(*at, "="), *at);
        if (strncmp(name, "MARMOT_", 7) == 0 && getenv(name) != NULL) {
            unsetenv(name);
            at = environ;
        } else {
            at++;
        }
    }
    unsetenv("NOTIFY_SOCKET");
}

static _Noreturn void exec_node(const struct hosts *all, const struct host *h)
{
    unsigned index = (unsigned)(h - all->list);
    unsigned next = (index + 1) % HOSTS, last = (index + 2) % HOSTS;
    char id[8], bind[32], pane[32], name[32], peers[80];
    char data[HOST_PATH_BYTES], raft[HOST_PATH_BYTES], secret[HOST_PATH_BYTES];
    char crash[HOST_PATH_BYTES];

    snprintf(id, sizeof id, "%u", index + 1);
    snprintf(bind, sizeof bind, "127.0.0.1:%u", h->bind_port);
    snprintf(name, sizeof name, "%c.localhost:%u", h->name, h->peer_port);
    snprintf(peers, sizeof peers, "%u@%c.localhost:%u,%u@%c.localhost:%u",
             next + 1, all->list[next].name, all->list[next].peer_port,
             last + 1, all->list[last].name, all->list[last].peer_port);
    snprintf(secret, sizeof secret, "%s/secret", all->directory);
    host_pane(h, pane);
    host_path(all, h, "data", data);
    host_path(all, h, "raft", raft);
    host_path(all, h, CRASH_FILE, crash);
    clear_node_variables();
    setenv("MARMOT_DEV_CRASH", crash, 1);
    h->shared->node_pid = getpid();
    child_exec_self((const char *[]){
        NULL, "-node-id", id, "-bind", bind, "-advertise", name, "-bootstrap",
        peers, "-bind-pane", pane, "-secret-file", secret, "-db-dir", data,
        "-raft-path", raft, NULL});
}

bool host_start_node(struct hosts *all, struct host *h)
{
    char path[HOST_PATH_BYTES];
    pid_t pid;
    int log;

    if (h->node != 0) {
        return true;
    }
    host_path(all, h, "log", path);
    log = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    pid = log < 0 ? -1 : keeper_fork(log);
    if (pid == 0) {
        exec_node(all, h);
    }
    if (pid < 0) {
        cli_fail("cannot start the node of %c: %s", h->name, strerror(errno));
    }
    close_if_open(log);
    h->node = pid > 0 ? pid : 0;
    return pid > 0;
}

/* Returns `word` with its placeholders replaced, in memory of its own. */
static char *expand(const struct hosts *all, const struct host *h,
                    const char *word)
{
    static const char *const keys[] = {"{db}", "{dir}", "{port}"};
    char values[3][HOST_PATH_BYTES];
    char *out = must_alloc((strlen(word) / 4 + 1) * HOST_PATH_BYTES),
         *end = out;

    host_database(all, h, all->database, values[0]);
    host_path(all, h, "data", values[1]);
    snprintf(values[2], sizeof values[2], "%u", h->program_port);
    while (*word != '\0') {
        size_t k = 0;

        while (k < 3 && strncmp(word, keys[k], strlen(keys[k])) != 0) {
            k++;
        }
        if (k < 3) {
            end = stpcpy(end, values[k]);
            word += strlen(keys[k]);
        } else {
            *end++ = *word++;
        }
    }
    *end = '\0';
    return out;
}

static void set_program_environment(const struct hosts *all,
                                    const struct host *h)
{
    char pane[32];

    setenv("MARMOT_REQUIRE", "1", 0);
    host_pane(h, pane);
    setenv("MARMOT_PANE", pane, 1);
    setenv(CONTROL_VARIABLE, all->directory, 1);
}

static _Noreturn void exec_program(const struct hosts *all,
                                   const struct host *h)
{
    size_t count = 0, used = 1;
    int rv = all->redirected[0] != '\0' ? redirect_enter(all, h) : 0;
    const char **argv;

    if (rv != 0) {
        _exit(cli_fail("cannot redirect %s to this host's copy: %s",
                       all->redirected, err_str(rv)));
    }
    while (all->program[count] != NULL) {
        count++;
    }
    argv =
        (const char **)must_alloc((count + 6 + MIRROR_ARGV_MAX) * sizeof *argv);
    argv[used++] = "run";
    if (all->singleton) {
        argv[used++] = "-singleton";
        argv[used++] = expand(all, h, "{db}");
    }
    for (unsigned i = 0; i < all->files.count; i++) {
        argv[used++] = all->files.list[i].name;
        argv[used++] = expand(all, h, all->files.list[i].value);
    }
    argv[used++] = "--";
    for (size_t i = 0; i < count; i++) {
        argv[used++] = expand(all, h, all->program[i]);
    }
    argv[used] = NULL;
    set_program_environment(all, h);
    child_exec_self(argv);
}

static void show_line(const struct hosts *all, struct host *h)
{
    fprintf(all->screen, "%c| %.*s\n", h->name, (int)h->line_len, h->line);
    h->line_len = 0;
}

static void close_output(const struct hosts *all, struct host *h)
{
    if (h->line_len > 0) {
        show_line(all, h);
    }
    close_if_open(h->output);
    h->output = -1;
}

bool host_start_program(struct hosts *all, struct host *h)
{
    int ends[2];
    pid_t pid;

    if (all->program == NULL || all->is_test || h->program != 0) {
        return true;
    }
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return cli_fail("cannot create a pipe: %s", strerror(errno)) == 0;
    }
    pid = keeper_fork(ends[1]);
    if (pid == 0) {
        exec_program(all, h);
    }
    if (pid < 0) {
        cli_fail("cannot start the program of %c: %s", h->name,
                 strerror(errno));
    }
    close(ends[1]);
    close_output(all, h);
    h->output = ends[0];
    h->program = pid > 0 ? pid : 0;
    h->exit_status = 0;
    all->finished = false;
    return pid > 0;
}

bool hosts_start_suite(struct hosts *all)
{
    pid_t pid = keeper_fork(-1);

    if (pid == 0) {
        exec_program(all, all->list);
    }
    all->suite = pid > 0 ? pid : 0;
    return pid > 0 ||
           cli_fail("cannot start the program: %s", strerror(errno)) == 0;
}

static bool is_healthy(const struct host *h)
{
    char pane[32];
    const struct call call = {.pane = pane, .quiet = true, .timeout_s = 2};
    json_t *answer;

    host_pane(h, pane);
    answer = http_get(&call, "/health?age=0", false);
    json_decref(answer);
    return answer != NULL;
}

static bool has_databases(const struct hosts *all, const struct host *h)
{
    for (size_t i = 0; i < all->n_databases; i++) {
        char path[HOST_PATH_BYTES];
        struct stat st;

        host_database(all, h, all->databases[i], path);
        if (stat(path, &st) != 0 || st.st_size == 0) {
            return false;
        }
    }
    return true;
}

bool host_wait_healthy(struct hosts *all, struct host *h, bool with_database)
{
    uint64_t began_ms = clock_ms(), progress_ms = PROGRESS_MS;

    while (h->node != 0 && !child_interrupted()) {
        uint64_t waited_ms = clock_ms() - began_ms;

        if ((!with_database || has_databases(all, h)) && is_healthy(h)) {
            return true;
        }
        if (waited_ms >= HEALTHY_MS) {
            cli_fail(
                "%c is not healthy after a minute. See \"status %c\" and "
                "\"log %c\"",
                h->name, h->name, h->name);
            break;
        }
        if (waited_ms >= progress_ms) {
            printf("Waiting for %c to catch up.\n", h->name);
            progress_ms += PROGRESS_MS;
        }
        hosts_attend(all, STEP_MS);
    }
    return false;
}

/* ---- output and exits ---------------------------------------------------- */

static void show_output(const struct hosts *all, struct host *h)
{
    char bytes[16384];
    ssize_t len = read(h->output, bytes, sizeof bytes);

    for (ssize_t i = 0; i < len; i++) {
        if (bytes[i] != '\n') {
            h->line[h->line_len++] = bytes[i];
        }
        if (bytes[i] == '\n' || h->line_len == sizeof h->line) {
            show_line(all, h);
        }
    }
    if (len <= 0) {
        close_output(all, h);
    }
}

static bool has_exited(pid_t pid)
{
    siginfo_t info = {0};

    return pid != 0 &&
           waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           info.si_pid != 0;
}

/* Returns the exit status. */
static int report_exit(const struct hosts *all, const struct host *h,
                       const char *what, pid_t *pid)
{
    int status = keeper_end(pid);

    fprintf(all->screen,
            "The %s of %c has exited with status %d. \"start %c\" starts it "
            "again.\n",
            what, h->name, status, h->name);
    return status;
}

static void end_program(struct hosts *all, struct host *h)
{
    for (unsigned i = 0; i < DRAIN_READS && h->output >= 0 &&
                         poll(&(struct pollfd){h->output, POLLIN, 0}, 1, 0) > 0;
         i++) {
        show_output(all, h);
    }
    h->exit_status = report_exit(all, h, "program", &h->program);
    all->finished = true;
    for (unsigned i = 0; i < HOSTS; i++) {
        all->finished = all->finished && all->list[i].program == 0;
    }
}

static void report_exits(struct hosts *all)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (has_exited(h->program)) {
            end_program(all, h);
        }
        if (has_exited(h->node)) {
            (void)report_exit(all, h, "node", &h->node);
        }
    }
    if (has_exited(all->suite)) {
        all->list[0].exit_status = keeper_end(&all->suite);
        all->finished = true;
    }
    fflush(all->screen);
}

/* Returns true if `input` has bytes. `control` only ends the wait. */
static bool relay_output(struct hosts *all, int input, int control, int ms)
{
    struct pollfd fds[HOSTS + 2] = {[HOSTS] = {input, POLLIN, 0},
                                    {control, POLLIN, 0}};

    for (unsigned i = 0; i < HOSTS; i++) {
        fds[i] = (struct pollfd){all->list[i].output, POLLIN, 0};
    }
    fflush(stdout);
    (void)poll(fds, HOSTS + 2, ms);
    for (unsigned i = 0; i < HOSTS; i++) {
        if (fds[i].revents != 0) {
            show_output(all, &all->list[i]);
        }
    }
    fflush(all->screen);
    return fds[HOSTS].revents != 0;
}

void hosts_attend(struct hosts *all, int ms)
{
    (void)relay_output(all, -1, -1, ms);
    report_exits(all);
}

bool hosts_await_input(struct hosts *all, int fd, int ms)
{
    bool has_input = relay_output(all, fd, all->control, ms);

    report_exits(all);
    return has_input;
}

/* ---- faults -------------------------------------------------------------- */

/* The keepers get no signal, so that they can still end the processes. Returns
 * 0 or -errno. */
static int signal_host(const struct host *h, int number)
{
    const pid_t keepers[] = {h->node, h->program};
    int error = 0;

    for (size_t i = 0; i < 2; i++) {
        if (keepers[i] != 0) {
            for_each_descendant (p, keepers[i], &error) {
                kill(p.pid, number);
            }
        }
    }
    return error;
}

bool host_pause(struct host *h)
{
    int rv = 0;

    /* A process can fork until its signal arrives. */
    for (unsigned i = 0; i < PAUSE_ROUNDS && rv == 0; i++) {
        rv = signal_host(h, SIGSTOP);
    }
    h->shared->paused = true;
    return rv == 0 || cli_fail("cannot find the processes of %c in /proc: %s",
                               h->name, err_str(rv)) == 0;
}

static void resume(struct host *h)
{
    if (h->shared->paused) {
        (void)signal_host(h, SIGCONT);
    }
    h->shared->paused = false;
}

bool host_kill_in_commit(const struct hosts *all, const struct host *h)
{
    char path[HOST_PATH_BYTES];
    int fd;

    host_path(all, h, CRASH_FILE, path);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    close_if_open(fd);
    return fd >= 0 ||
           cli_fail("cannot create %s: %s", path, strerror(errno)) == 0;
}

void host_clear_faults(const struct hosts *all, struct host *h)
{
    char path[HOST_PATH_BYTES];

    host_path(all, h, CRASH_FILE, path);
    (void)unlink(path);
    resume(h);
    h->shared->cut = false;
}

/* ---- stopping ------------------------------------------------------------ */

void host_kill(struct host *h)
{
    (void)keeper_end(&h->program);
    (void)keeper_end(&h->node);
}

static void terminate(struct hosts *all, pid_t *pid)
{
    uint64_t end_ms = clock_ms() + STOP_MS;

    if (*pid == 0) {
        return;
    }
    kill(*pid, SIGTERM);
    while (!has_exited(*pid) && clock_ms() < end_ms && !child_interrupted()) {
        (void)relay_output(all, -1, -1, STEP_MS);
    }
    (void)keeper_end(pid);
}

void host_stop(struct hosts *all, struct host *h)
{
    resume(h);
    terminate(all, &h->program);
    terminate(all, &h->node);
}
