/* Sets up the cluster of marmot dev, runs the console, and cleans up.
 *
 * 1. Create a temporary directory with a subdirectory for each host, the
 *    cluster's secret, and one control pane key for all nodes.
 * 2. If the user has named a database, copy it to the first host. The other
 *    hosts get it by replication.
 * 3. Choose the ports, and start the dashboard.
 * 4. Start the three nodes, and wait until each is healthy and has that
 *    database.
 * 5. Start the user's program, if any, on every host, and run the console.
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
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/path.h"
#include "cli/dev/child.h"
#include "cli/dev/console.h"
#include "cli/dev/dashboard.h"
#include "cli/dev/directories.h"
#include "cli/dev/hosts.h"
#include "cli/dev/keeper.h"
#include "cli/dev/redirect.h"
#include "cli/internal.h"
#include "import/import_source.h"
#include "pane/key_file.h"
#include "vfs/file/folder_names.h"

#define PROGRAM_PORT 8001u
#define DASHBOARD_PORT 6010u
#define PORTS_TRIED 100u
#define PORT_MAX 65535u
#define NOT_ASKED UINT64_MAX

struct dev {
    struct hosts hosts;
    const char *source; /* This is the user's database, or NULL. */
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
        cli_fail("%s: marmot dev takes one database. Put -- before a program",
                 words[1]);
        return 2;
    }
    if (d->hosts.singleton && d->hosts.program == NULL) {
        cli_fail("-singleton needs a program after --");
        return 2;
    }
    d->source = count == 1 ? words[0] : NULL;
    d->hosts.database = d->source != NULL ? path_name(d->source) : "app.db";
    if (d->hosts.database[0] == '.' || strcmp(d->hosts.database, "-") == 0 ||
        folder_names_classify(d->hosts.database) != FOLDER_FILE_DATABASE) {
        cli_fail(
            "%s cannot be the name of a replicated database. Copy the "
            "file to a name such as app.db",
            d->source);
        return 2;
    }
    return 0;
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

/* A child makes the copy, so that Ctrl-C need not wait for it. */
static bool copy_source(const struct dev *d)
{
    pid_t pid = child_fork(-1);

    if (pid == 0) {
        struct progress progress = {.what = "copy", .name = d->source};
        const struct import_source source = {
            .file = d->source, .progress = {progress_show, &progress}};
        char path[HOST_PATH_BYTES], why[PATH_MAX + 512];
        struct import_content content;
        int rv;

        host_database(&d->hosts, d->hosts.list, path);
        rv = import_source_read(&source, path, why, sizeof why);
        rv = rv != 0 ? rv : import_validate(path, 0, &content, why, sizeof why);
        progress_end(&progress);
        _exit(rv == 0 ? 0 : cli_fail("%s %s", d->source, why));
    }
    return child_succeeds(pid);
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
        int rv = child_reserve_port(&h->peer_port);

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
    unsigned panes[HOSTS];
    int fd;

    d->dashboard_at = DASHBOARD_PORT;
    fd = choose_port(d->dashboard_port, &d->dashboard_at, "-dashboard");
    if (fd < 0) {
        return false;
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        panes[i] = d->hosts.list[i].pane_port;
    }
    d->dashboard =
        listen(fd, SOMAXCONN) == 0 ? dashboard_start(fd, panes, HOSTS) : -1;
    if (d->dashboard < 0) {
        cli_fail("cannot start the dashboard: %s", strerror(errno));
    }
    close(fd);
    return d->dashboard > 0;
}

/* ---- the run ------------------------------------------------------------- */

static bool start_nodes(struct hosts *all, bool with_database)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (!host_start_node(all, h)) {
            return false;
        }
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        if (!host_wait_healthy(all, &all->list[i], with_database)) {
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

    if (d->source != NULL) {
        printf("Three nodes run on a copy of %s.\n", d->source);
    } else {
        puts("Three nodes run with an empty database.");
    }
    for (const struct host *h = all->list; h < all->list + HOSTS; h++) {
        host_database(all, h, path);
        printf("%c  ", h->name);
        if (uses(all->program, "{port}")) {
            printf("http://localhost:%u  ", h->program_port);
        }
        puts(path);
    }
    if (all->redirected[0] != '\0') {
        printf("A program that opens %s gets its host's copy.\n", d->source);
    } else if (all->program != NULL &&
               (d->source != NULL || !uses(all->program, "{db}"))) {
        printf(
            "%sThe program must open its host's file. Pass {db} as an "
            "argument, or in a variable: -- env DATABASE={db} PROGRAM\n",
            d->source != NULL ? "Your own file cannot be redirected here, so "
                                "Marmot refuses to open it. "
                              : "");
    }
    print_dashboard(d);
    puts(
        "Try \"sql a SELECT 1\", \"kill a\" and \"start a\", or \"help\". "
        "Ctrl-C ends the run, and deletes these files.");
}

static bool start(struct dev *d)
{
    struct hosts *all = &d->hosts;

    if (!make_directories(all) || !write_keys(d) ||
        !directories_prepare(all, d->source) ||
        (d->source != NULL && !copy_source(d)) ||
        (d->source != NULL && all->program != NULL &&
         !redirect_prepare(all, d->source)) ||
        !choose_ports(d) || !start_dashboard(d) ||
        !start_nodes(all, d->source != NULL)) {
        return false;
    }
    introduce(d);
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (!host_start_program(all, h)) {
            return false;
        }
    }
    return true;
}

static void finish(struct dev *d)
{
    (void)keeper_end(&d->dashboard);
    for (unsigned i = 0; i < HOSTS; i++) {
        host_kill(&d->hosts.list[i]);
    }
    if (d->hosts.directory[0] != '\0') {
        remove_directory(d->hosts.directory);
    }
}

int dev_run(const struct call *c)
{
    struct dev d = {.hosts = {.program = c->program,
                              .singleton = call_has(c, "singleton"),
                              .files = *c->files}};
    int status;

    if (!take_port(c, "port", &d.program_port) ||
        !take_port(c, "dashboard", &d.dashboard_port) ||
        take_words(&d, c->argc, c->argv) != 0) {
        return 2;
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        d.hosts.list[i] = (struct host){.name = (char)('a' + i), .output = -1};
    }
    unsetenv("AUTH_KEY"); /* It belongs to another node. */
    child_catch_signals();
    status = start(&d) && console_run(&d.hosts) ? 0 : 1;
    finish(&d);
    return status;
}
