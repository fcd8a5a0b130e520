/* Sets up the cluster of marmot dev, runs the console, and cleans up.
 *
 * 1. Create a temporary directory with a subdirectory for each host, the
 *    cluster's secret, and one control pane key for all nodes.
 * 2. If the user has named a database or a directory, copy the databases to the
 *    first host. The other hosts get them by replication.
 * 3. Choose the ports, and start the network and the dashboard.
 * 4. Start the three nodes, and wait until each is healthy and has those
 *    databases.
 * 5. Start the user's program, if any, on every host or once with -test, and
 *    run the console.
 *
 * When the console returns or a step fails, all processes are killed and the
 * directory is deleted. */
#include "cli/dev/dev.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/output.h"
#include "cli/dev/child.h"
#include "cli/dev/console.h"
#include "cli/dev/control.h"
#include "cli/dev/dashboard.h"
#include "cli/dev/directories.h"
#include "cli/dev/hosts.h"
#include "cli/dev/keeper.h"
#include "cli/dev/network.h"
#include "cli/dev/redirect.h"
#include "cli/dev/sources.h"
#include "cli/internal.h"
#include "pane/key_file.h"

#define PROGRAM_PORT 8001u
#define DASHBOARD_PORT 6010u
#define PORTS_TRIED 100u
#define PORT_MAX 65535u
#define NOT_ASKED UINT64_MAX

struct dev {
    struct hosts hosts;
    /* The flags have asked for these ports, unless they are NOT_ASKED. */
    uint64_t program_port, dashboard_port;
    unsigned dashboard_at;
    pid_t dashboard;
    struct key_file key_file;
};

/* ---- arguments ----------------------------------------------------------- */

static int take_words(struct dev *d, int count, char **words)
{
    if (count > 1) {
        cli_fail(
            "%s: marmot dev takes one database or directory. Put -- before a "
            "program",
            words[1]);
        return 2;
    }
    if ((d->hosts.singleton || d->hosts.is_test) && d->hosts.program == NULL) {
        cli_fail("-%s needs a program after --",
                 d->hosts.singleton ? "singleton" : "test");
        return 2;
    }
    if (d->hosts.singleton && d->hosts.is_test) {
        cli_fail("-test runs the program outside the hosts. Omit -singleton");
        return 2;
    }
    d->hosts.source = count == 1 ? words[0] : NULL;
    return sources_find(&d->hosts) ? 0 : 2;
}

static bool take_port(const struct call *c, const char *flag, uint64_t *out)
{
    const char *text = call_value(c, flag);

    *out = NOT_ASKED;
    return text == NULL || flags_number(text, 0, PORT_MAX - HOSTS, out) ||
           cli_fail("%s: a port is a number from 0 to %u", text,
                    PORT_MAX - HOSTS) == 0;
}

/* ---- files --------------------------------------------------------------- */

static bool write_secret(const struct hosts *all)
{
    char path[HOST_PATH_BYTES];
    pid_t pid;
    int fd;

    snprintf(path, sizeof path, "%s/secret", all->directory);
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    pid = child_fork(fd);
    if (pid == 0) {
        child_exec_self((const char *[]){NULL, "secret", NULL});
    }
    close(fd);
    return child_succeeds(pid);
}

static bool make_directories(struct hosts *all)
{
    const char *variable = getenv("TMPDIR");
    const char *parent =
        variable != NULL && variable[0] == '/' ? variable : "/tmp";
    char path[HOST_PATH_BYTES];
    bool made;

    snprintf(all->directory, sizeof all->directory, "%s/marmot-dev-XXXXXX",
             parent);
    made = mkdtemp(all->directory) != NULL;
    if (!made) {
        all->directory[0] = '\0';
    }
    for (struct host *h = all->list; made && h < all->list + HOSTS; h++) {
        host_path(all, h, "", path);
        made = mkdir(path, 0700) == 0;
        host_path(all, h, "data", path);
        made = made && mkdir(path, 0700) == 0;
    }
    if (!made || !write_secret(all)) {
        return cli_fail(
                   "cannot create files in %s: %s. Set TMPDIR to another "
                   "directory",
                   parent, strerror(errno)) == 0;
    }
    return true;
}

/* The nodes share one key, so that the dashboard's link outlasts each host. */
static bool write_keys(struct dev *d)
{
    struct key_file *f = &d->key_file;
    char raft[HOST_PATH_BYTES];
    int rv;

    host_path(&d->hosts, d->hosts.list, "raft", raft);
    rv = key_file_init(f, raft);
    rv = rv != 0 ? rv : f->error;
    for (unsigned i = 1; rv == 0 && i < HOSTS; i++) {
        host_path(&d->hosts, &d->hosts.list[i], "raft", raft);
        rv = key_file_copy(f, raft);
    }
    return rv == 0 ||
           cli_fail("cannot create a key in %s: %s", raft, err_str(rv)) == 0;
}

static int remove_entry(const char *path, const struct stat *st, int type,
                        struct FTW *walk)
{
    (void)st;
    (void)type;
    (void)walk;
    (void)remove(path);
    return 0;
}

static void remove_directory(const char *directory)
{
    (void)nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    if (access(directory, F_OK) == 0) {
        cli_fail("cannot remove %s. Delete it yourself", directory);
    }
}

/* ---- ports --------------------------------------------------------------- */

/* Takes the port that a flag has asked for, or else the first free one from
 * *port on. Returns its socket, or -1 after a message. */
static int choose_port(uint64_t asked, unsigned *port, const char *flag)
{
    int fd = -EADDRINUSE;

    *port = asked != NOT_ASKED ? (unsigned)asked : *port;
    for (unsigned tries = asked != NOT_ASKED ? 1 : PORTS_TRIED; tries > 0;
         tries--) {
        fd = child_reserve_port(port);
        if (fd != -EADDRINUSE || tries == 1) {
            break;
        }
        ++*port;
    }
    if (fd < 0) {
        cli_fail("cannot use port %u: %s. Choose another one with %s", *port,
                 err_str(fd), flag);
    }
    return fd < 0 ? -1 : fd;
}

/* The nodes' ports stay reserved until the process exits, because a host can
 * be down for any time. The program may bind without SO_REUSEADDR. */
static bool choose_ports(struct dev *d)
{
    unsigned next = PROGRAM_PORT;
    uint64_t asked = d->program_port;

    for (unsigned i = 0; i < HOSTS; i++) {
        struct host *h = &d->hosts.list[i];
        int rv = child_reserve_port(&h->bind_port);

        rv = rv < 0 ? rv : child_reserve_port(&h->pane_port);
        if (rv < 0) {
            return cli_fail("cannot find a free port: %s", err_str(rv)) == 0;
        }
        if (d->hosts.program != NULL) {
            h->program_port = next;
            rv = choose_port(asked, &h->program_port, "-port");
            if (rv < 0) {
                return false;
            }
            close(rv);
            next = h->program_port + 1;
            asked = asked == 0 || asked == NOT_ASKED ? asked : next;
        }
    }
    return true;
}

static bool start_dashboard(struct dev *d)
{
    int fd;

    d->dashboard_at = DASHBOARD_PORT;
    fd = choose_port(d->dashboard_port, &d->dashboard_at, "-dashboard");
    if (fd < 0) {
        return false;
    }
    d->dashboard = dashboard_start(fd, &d->hosts);
    if (d->dashboard < 0) {
        cli_fail("cannot start the dashboard: %s", strerror(errno));
    }
    close(fd);
    return d->dashboard > 0;
}

/* ---- the run ------------------------------------------------------------- */

static bool start_nodes(struct hosts *all)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (!host_start_node(all, h)) {
            return false;
        }
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        if (!host_wait_healthy(all, &all->list[i], true)) {
            if (!child_interrupted()) {
                console_print_log(all, i);
            }
            return false;
        }
    }
    return true;
}

static bool uses(char *const *program, const char *placeholder)
{
    while (program != NULL && *program != NULL &&
           strstr(*program, placeholder) == NULL) {
        program++;
    }
    return program != NULL && *program != NULL;
}

/* Output that does not go to a terminal may end in a log. Another user could
 * listen at the IPv6 address of "localhost". */
static void print_dashboard(const struct dev *d)
{
    if (isatty(STDOUT_FILENO)) {
        printf("Dashboard: http://127.0.0.1:%u/#key=%s\n", d->dashboard_at,
               d->key_file.key);
    } else {
        printf(
            "Dashboard: http://localhost:%u (for a link with the key, run "
            "marmot dashboard -pane localhost:%u)\n",
            d->dashboard_at, d->dashboard_at);
    }
}

static void introduce(const struct dev *d)
{
    const struct hosts *all = &d->hosts;
    char path[HOST_PATH_BYTES];

    if (all->source_is_directory) {
        printf("Three nodes run on a copy of %zu database%s in %s.\n",
               all->n_databases, all->n_databases == 1 ? "" : "s", all->source);
    } else if (all->source != NULL) {
        printf("Three nodes run on a copy of %s.\n", all->source);
    } else {
        puts("Three nodes run with an empty database.");
    }
    for (const struct host *h = all->list; h < all->list + HOSTS; h++) {
        host_database(all, h, all->source_is_directory ? "" : all->database,
                      path);
        printf("%c  ", h->name);
        if (!all->is_test && uses(all->program, "{port}")) {
            printf("http://localhost:%u  ", h->program_port);
        }
        puts(path);
    }
    if (all->redirected[0] != '\0') {
        printf("A program that opens %s gets its host's copy.\n", all->source);
    } else if (all->program != NULL &&
               (all->source != NULL ||
                !(uses(all->program, "{db}") || uses(all->program, "{dir}")))) {
        printf(
            "%sThe program must open its host's file. Pass {db} as an "
            "argument, or in a variable: -- env DATABASE={db} PROGRAM\n",
            all->source != NULL ? "Your own file cannot be redirected here, so "
                                  "Marmot refuses to open it. "
                                : "");
    }
    print_dashboard(d);
    if (!all->is_test) {
        puts(
            "Try \"sql a SELECT 1\", \"kill a\" and \"start a\", or \"help\". "
            "Ctrl-C ends the run, and deletes these files.");
    }
}

static bool init_hosts(struct hosts *all)
{
    struct host_shared *shared =
        mmap(NULL, HOSTS * sizeof *shared, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int screen = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);

    if (shared == MAP_FAILED || screen < 0) {
        return cli_fail("cannot set up the hosts: %s", strerror(errno)) == 0;
    }
    all->screen = output_open(screen, _IOLBF);
    for (unsigned i = 0; i < HOSTS; i++) {
        all->list[i] = (struct host){
            .name = (char)('a' + i), .shared = &shared[i], .output = -1};
    }
    return true;
}

static bool start(struct dev *d)
{
    struct hosts *all = &d->hosts;

    if (!init_hosts(all) || !make_directories(all) || !write_keys(d) ||
        !directories_prepare(all, all->source) || !sources_copy(all) ||
        (all->source != NULL && all->program != NULL &&
         !redirect_prepare(all)) ||
        !choose_ports(d) || !network_start(all) || !start_dashboard(d) ||
        !control_listen(all) || !start_nodes(all)) {
        return false;
    }
    introduce(d);
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (!host_start_program(all, h)) {
            return false;
        }
    }
    return !all->is_test || hosts_start_suite(all);
}

static void finish(struct dev *d)
{
    (void)keeper_end(&d->hosts.suite);
    (void)keeper_end(&d->dashboard);
    for (unsigned i = 0; i < HOSTS; i++) {
        host_kill(&d->hosts.list[i]);
        (void)keeper_end(&d->hosts.list[i].relay);
    }
    if (d->hosts.directory[0] != '\0') {
        remove_directory(d->hosts.directory);
    }
    sources_free(&d->hosts);
}

int dev_run(const struct call *c)
{
    struct dev d = {.hosts = {.program = c->program,
                              .singleton = call_has(c, "singleton"),
                              .is_test = call_has(c, "test"),
                              .files = *c->files}};
    int status;

    if (call_has(c, "send") &&
        (c->argc > 0 || c->program != NULL || c->flag_count > 1)) {
        cli_fail("-send takes one command in quotes, such as -send 'kill a'");
        return 2;
    }
    if (call_has(c, "send")) {
        return control_send(call_value(c, "send"));
    }
    if (!take_port(c, "port", &d.program_port) ||
        !take_port(c, "dashboard", &d.dashboard_port) ||
        take_words(&d, c->argc, c->argv) != 0) {
        return 2;
    }
    unsetenv("AUTH_KEY"); /* It belongs to another node. */
    child_catch_signals();
    status = start(&d) ? console_run(&d.hosts) : 1;
    finish(&d);
    return status;
}
