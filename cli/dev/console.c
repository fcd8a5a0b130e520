/* Reads one command per line, such as "sql a SELECT 1" or "kill b", and runs it
 * on one of the three hosts (hosts.h). While the console waits for input, it
 * shows the programs' output and reports processes that have exited.
 *
 * "sql" and "status" run in a child process, so each line of SQL has its own
 * connection. After a fault or "start", the console waits until the
 * available nodes are healthy, provided that they are a majority. If all three
 * are available, it also verifies that their copies of each database are
 * identical. */
#include "cli/dev/console.h"

#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "base/limits.h"
#include "base/path.h"
#include "cli/dev/child.h"
#include "cli/dev/control.h"
#include "cli/dev/hosts.h"
#include "cli/dev/keeper.h"
#include "cli/dev/network.h"
#include "cli/internal.h"
#include "cli/library.h"

#define LOG_BYTES 2000
#define BUSY_MS 10000
#define VERIFY_S 600u
#define ATTEND_MS 100
#define TEARDOWN_US 10000000u
#define INTERRUPTED_STATUS 130
#define BLANKS " \t\r"

/* The arguments of a command. Only "sql" has a file and a text. */
struct arguments {
    struct host *host;
    const char *file, *text;
};

/* ---- hosts --------------------------------------------------------------- */

static bool wait_for_all(struct hosts *all)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (host_is_available(h) && !host_wait_healthy(all, h, false)) {
            return false;
        }
    }
    return true;
}

static bool report_rest(struct hosts *all)
{
    char names[HOSTS] = "";
    unsigned count = 0;

    for (const struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (host_is_available(h)) {
            names[count++] = h->name;
        }
    }
    if (count == 0) {
        puts("No host is available.");
    } else if (count == 1) {
        printf(
            "%c has no majority. It serves reads, and refuses writes until "
            "you start another host.\n",
            names[0]);
    } else if (wait_for_all(all)) {
        printf("%c and %c continue.\n", names[0], names[1]);
    } else {
        return false;
    }
    return true;
}

static bool has_three_copies(const struct call *call, const json_t *database)
{
    const char *name = field_string(database, "name");
    char path[DB_NAME_MAX + 16];
    json_t *answer;
    bool identical;

    if (name == NULL || status_has_no_pages(database)) {
        return true;
    }
    snprintf(path, sizeof path, "/verify/%s", name);
    answer = http_post(call, path);
    identical =
        field_is_true(answer, "ok") && show_number(answer, "copies") == HOSTS;
    json_decref(answer);
    if (!identical) {
        cli_fail("cannot confirm three identical copies of %s. See \"status\"",
                 name);
    }
    return identical;
}

static bool report_copies(const struct host *h)
{
    char pane[32];
    const struct call call = {.pane = pane, .timeout_s = VERIFY_S};
    json_t *status, *databases;
    bool identical;

    host_pane(h, pane);
    status = http_get(&call, "/status", false);
    databases = json_object_get(status, "databases");
    identical = status != NULL;
    for (size_t i = 0; identical && i < json_array_size(databases); i++) {
        identical = has_three_copies(&call, json_array_get(databases, i));
    }
    if (identical) {
        puts(json_array_size(databases) > 0
                 ? "Healthy. The three copies are identical."
                 : "Healthy. There is no database yet.");
    }
    json_decref(status);
    return identical;
}

static bool run_kill(struct hosts *all, const struct arguments *a)
{
    host_kill(a->host);
    return report_rest(all);
}

static bool run_kill_node(struct hosts *all, const struct arguments *a)
{
    (void)keeper_end(&a->host->node);
    return report_rest(all);
}

static bool run_kill_in_commit(struct hosts *all, const struct arguments *a)
{
    if (!host_kill_in_commit(all, a->host)) {
        return false;
    }
    printf("The node of %c will crash during its next commit.\n",
           a->host->name);
    return true;
}

static bool run_cut(struct hosts *all, const struct arguments *a)
{
    return network_cut(a->host) && report_rest(all);
}

static bool run_pause(struct hosts *all, const struct arguments *a)
{
    return host_pause(a->host) && report_rest(all);
}

static bool run_stop(struct hosts *all, const struct arguments *a)
{
    host_stop(all, a->host);
    return report_rest(all);
}

static bool run_start(struct hosts *all, const struct arguments *a)
{
    struct host *h = a->host;

    host_clear_faults(all, h);
    if (!host_start_node(all, h) ||
        (hosts_available(all) > 1 && !wait_for_all(all)) ||
        !host_start_program(all, h)) {
        return false;
    }
    return hosts_available(all) == HOSTS ? report_copies(h) : report_rest(all);
}

/* ---- looking and writing ------------------------------------------------- */

static bool run_status(struct hosts *all, const struct arguments *a)
{
    pid_t pid = child_fork(-1);
    char pane[32];

    (void)all;
    if (pid == 0) {
        host_pane(a->host, pane);
        child_exec_self((const char *[]){NULL, "status", "-pane", pane, NULL});
    }
    return child_succeeds(pid);
}

void console_print_log(const struct hosts *all, unsigned index)
{
    char path[HOST_PATH_BYTES];
    bool skips;
    FILE *log;

    host_path(all, &all->list[index], "log", path);
    log = fopen(path, "re");
    if (log == NULL) {
        return;
    }
    skips = fseek(log, -LOG_BYTES, SEEK_END) == 0;
    for (int c = getc(log); c != EOF; c = getc(log)) {
        if (!skips) {
            putchar(c);
        }
        skips = skips && c != '\n';
    }
    fclose(log);
}

static bool run_log(struct hosts *all, const struct arguments *a)
{
    console_print_log(all, (unsigned)(a->host - all->list));
    return true;
}

static int print_row(void *arg, int count, char **values, char **names)
{
    (void)arg;
    (void)names;
    for (int i = 0; i < count; i++) {
        printf("%s%c", values[i] != NULL ? values[i] : "",
               i + 1 < count ? '|' : '\n');
    }
    return 0;
}

/* Returns an exit status. The process ends afterwards. */
static int execute(const char *path, const char *sql)
{
    sqlite3 *loader = NULL, *db = NULL;
    char why[PATH_MAX + 512];
    int status = 0;

    if (!library_load_vfs(&loader, why, sizeof why)) {
        return cli_fail("%s", why);
    }
    if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                        "marmot") != SQLITE_OK ||
        sqlite3_busy_timeout(db, BUSY_MS) != SQLITE_OK ||
        sqlite3_exec(db, sql, print_row, NULL, NULL) != SQLITE_OK) {
        status = cli_fail("%s", sqlite3_errmsg(db));
    } else if (!sqlite3_get_autocommit(db)) {
        status = cli_fail(
            "the transaction was rolled back, because each line has its own "
            "connection. Put BEGIN and COMMIT on one line");
    }
    sqlite3_close(db);
    return status;
}

static bool run_sql(struct hosts *all, const struct arguments *a)
{
    pid_t pid = child_fork(-1);
    char path[HOST_PATH_BYTES];

    if (pid == 0) {
        int status;

        host_database(all, a->host, a->file, path);
        status = execute(path, a->text);
        fflush(stdout);
        _exit(status);
    }
    return child_succeeds(pid);
}

/* ---- reading commands ---------------------------------------------------- */

/* A host that meets one need also meets those before it. */
enum need { NEEDS_NOTHING, NEEDS_PROCESS, NEEDS_NODE, NEEDS_ANSWER };

static const struct console_command {
    const char *name, *arguments, *brief;
    bool (*run)(struct hosts *all, const struct arguments *a);
    enum need need;
} console_commands[] = {
    {"sql", "HOST[/FILE] SQL", "run statements on a host", run_sql,
     NEEDS_ANSWER},
    {"kill", "HOST", "crash a host", run_kill, NEEDS_PROCESS},
    {"kill-node", "HOST", "crash its node, but not its program", run_kill_node,
     NEEDS_NODE},
    {"kill-in-commit", "HOST", "crash its node during the next commit",
     run_kill_in_commit, NEEDS_NODE},
    {"cut", "HOST", "cut a host off from the others", run_cut, NEEDS_NODE},
    {"pause", "HOST", "freeze a host", run_pause, NEEDS_PROCESS},
    {"stop", "HOST", "shut a host down", run_stop, NEEDS_PROCESS},
    {"start", "HOST", "start, reconnect or resume a host", run_start,
     NEEDS_NOTHING},
    {"status", "[HOST]", "show the cluster", run_status, NEEDS_ANSWER},
    {"log", "HOST", "show the end of a node's log", run_log, NEEDS_NOTHING},
    {NULL, NULL, NULL, NULL, NEEDS_NOTHING}};

static void print_help(void)
{
    for (const struct console_command *c = console_commands; c->name != NULL;
         c++) {
        printf("%-16s%-17s%s\n", c->name, c->arguments, c->brief);
    }
    printf("%-33s%s\n", "quit", "stop all hosts, and delete their files");
}

/* Returns the first word of *text, and moves *text to the second. */
static const char *take_word(char **text)
{
    char *word = *text + strspn(*text, BLANKS);
    char *end = word + strcspn(word, BLANKS);

    *text = end + strspn(end, BLANKS);
    *end = '\0';
    return word;
}

/* Returns false unless `rest` has the arguments that the command takes. */
static bool parse(struct hosts *all, const struct console_command *c,
                  char *rest, struct arguments *out)
{
    const char *word = take_word(&rest);
    bool is_sql = c->run == run_sql;

    *out = (struct arguments){all->list, all->database, rest};
    if (word[0] == '\0') {
        for (unsigned i = HOSTS; i > 0; i--) {
            if (host_is_available(&all->list[i - 1])) {
                out->host = &all->list[i - 1];
            }
        }
        return c->arguments[0] == '[';
    }
    if (word[0] < 'a' || word[0] > all->list[HOSTS - 1].name) {
        return false;
    }
    out->host = &all->list[word[0] - 'a'];
    if (is_sql && word[1] == '/') {
        out->file = word + 2;
        return rest[0] != '\0' && path_is_plain(out->file) &&
               folder_names_classify(out->file) == FOLDER_FILE_DATABASE;
    }
    return word[1] == '\0' && (rest[0] != '\0') == is_sql;
}

static bool meets_need(const struct host *h, enum need need)
{
    if (need >= (h->program != 0 ? NEEDS_NODE : NEEDS_PROCESS) &&
        h->node == 0) {
        return cli_fail("%c is not running. \"start %c\" starts it", h->name,
                        h->name) == 0;
    }
    return need < NEEDS_ANSWER || !h->shared->paused ||
           cli_fail("%c is paused. \"start %c\" resumes it", h->name,
                    h->name) == 0;
}

static bool run_line(struct hosts *all, const char *name, char *rest)
{
    const struct console_command *c = console_commands;
    struct arguments a;

    if (strcmp(name, "help") == 0) {
        print_help();
        return true;
    }
    while (c->name != NULL && strcmp(c->name, name) != 0) {
        c++;
    }
    if (c->name == NULL) {
        return cli_fail("%s: no such command. \"help\" lists them", name) == 0;
    }
    if (!parse(all, c, rest, &a)) {
        return cli_fail("usage: %s %s, where HOST is a, b or c", c->name,
                        c->arguments) == 0;
    }
    return meets_need(a.host, c->need) && c->run(all, &a);
}

static bool run_sent(struct hosts *all, char *command)
{
    const char *name = take_word(&command);

    return strcmp(name, "quit") == 0
               ? cli_fail(
                     "only the prompt takes quit. Exit the program, or "
                     "send SIGTERM to marmot dev") == 0
               : run_line(all, name, command);
}

/* Serves senders until `fd`, which may be -1, has input. Returns false instead
 * after a signal, or if the programs have finished and no line has been read.
 */
static bool await_input(struct hosts *all, int fd, bool had_input)
{
    while (!child_interrupted() && (had_input || !all->finished)) {
        if (hosts_await_input(all, fd, ATTEND_MS)) {
            return true;
        }
        control_serve(all, run_sent);
    }
    return false;
}

/* Returns false at the end of the input. It reads single bytes, so that poll()
 * knows about the following lines. */
static bool read_line(struct hosts *all, bool had_input,
                      char line[COMMAND_BYTES])
{
    size_t len = 0;

    while (await_input(all, STDIN_FILENO, had_input || len > 0)) {
        if (read(STDIN_FILENO, &line[len], 1) != 1 || line[len] == '\n') {
            bool has_line = len > 0 || line[0] == '\n';

            line[len] = '\0';
            return has_line;
        }
        if (++len == COMMAND_BYTES) {
            cli_fail("a command may have %d bytes", COMMAND_BYTES - 1);
            snprintf(line, COMMAND_BYTES, "quit");
            return true;
        }
    }
    return false;
}

static int status_of_programs(const struct hosts *all)
{
    if (!all->finished) {
        return 0;
    }
    for (unsigned i = 0; i < HOSTS; i++) {
        if (all->list[i].exit_status != 0) {
            return all->list[i].exit_status;
        }
    }
    return 0;
}

/* The suite's teardown may need the nodes. A second signal ends the wait. */
static void interrupt_suite(struct hosts *all)
{
    uint64_t until_us = clock_us() + TEARDOWN_US;

    child_forget_interrupt();
    kill(all->suite, SIGINT);
    while (!child_interrupted() && !all->finished && clock_us() < until_us) {
        (void)hosts_await_input(all, -1, ATTEND_MS);
        control_serve(all, run_sent);
    }
}

int console_run(struct hosts *all)
{
    static char line[COMMAND_BYTES];
    bool terminal = !all->is_test && isatty(STDIN_FILENO);
    bool had_input = false, succeeded = true;

    while (!all->is_test) {
        char *rest = line;
        const char *name;

        fputs(terminal ? "> " : "", stdout);
        line[0] = '\0';
        if (!read_line(all, had_input, line)) {
            break;
        }
        had_input = true;
        if (!terminal && line[0] != '\0') {
            printf("> %s\n", line);
        }
        fflush(stdout);
        name = take_word(&rest);
        if (strcmp(name, "quit") == 0 || strcmp(name, "exit") == 0) {
            break;
        }
        if (name[0] != '\0' && name[0] != '#' && !run_line(all, name, rest)) {
            succeeded = terminal;
        }
    }
    if (!terminal && !had_input) {
        (void)await_input(all, -1, false);
    }
    if (all->is_test && !all->finished && all->suite > 0) {
        interrupt_suite(all);
        return INTERRUPTED_STATUS;
    }
    return had_input ? !succeeded : status_of_programs(all);
}
