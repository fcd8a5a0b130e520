/* Reads one command per line, such as "sql a SELECT 1" or "kill b", and runs it
 * on one of the three hosts (hosts.h). While the console waits for input, it
 * shows the programs' output and reports processes that have exited.
 *
 * "sql" and "status" run in a child process, so each line of SQL has its own
 * connection. After "kill", "stop" or "start", the console waits until the
 * running nodes are healthy, provided that they are a majority. If all three
 * are running, it also verifies that their copies of each database are
 * identical. */
#include "cli/dev/console.h"

#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "base/limits.h"
#include "cli/dev/child.h"
#include "cli/dev/hosts.h"
#include "cli/internal.h"
#include "cli/library.h"

#define LINE_BYTES 65536
#define LOG_BYTES 2000
#define BUSY_MS 10000
#define VERIFY_S 600u
#define ATTEND_MS 100
#define BLANKS " \t\r"

/* ---- hosts --------------------------------------------------------------- */

static bool wait_for_all(struct hosts *all)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (h->node != 0 && !host_wait_healthy(all, h, false)) {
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
        if (h->node != 0) {
            names[count++] = h->name;
        }
    }
    if (count == 0) {
        puts("No host is running.");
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

static bool run_kill(struct hosts *all, struct host *h, const char *rest)
{
    (void)rest;
    host_kill(h);
    return report_rest(all);
}

static bool run_stop(struct hosts *all, struct host *h, const char *rest)
{
    (void)rest;
    host_stop(all, h);
    return report_rest(all);
}

static bool run_start(struct hosts *all, struct host *h, const char *rest)
{
    (void)rest;
    if (!host_start_node(all, h) ||
        (hosts_running(all) > 1 && !wait_for_all(all)) ||
        !host_start_program(all, h)) {
        return false;
    }
    return hosts_running(all) == HOSTS ? report_copies(h) : report_rest(all);
}

/* ---- looking and writing ------------------------------------------------- */

static bool run_status(struct hosts *all, struct host *h, const char *rest)
{
    pid_t pid = child_fork(-1);
    char pane[32];

    (void)all;
    (void)rest;
    if (pid == 0) {
        host_pane(h, pane);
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

static bool run_log(struct hosts *all, struct host *h, const char *rest)
{
    (void)rest;
    console_print_log(all, (unsigned)(h - all->list));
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

static bool run_sql(struct hosts *all, struct host *h, const char *sql)
{
    pid_t pid = child_fork(-1);
    char path[HOST_PATH_BYTES];

    if (pid == 0) {
        int status;

        host_database(all, h, path);
        status = execute(path, sql);
        fflush(stdout);
        _exit(status);
    }
    return child_succeeds(pid);
}

/* ---- reading commands ---------------------------------------------------- */

static const struct console_command {
    const char *name, *arguments, *brief;
    bool (*run)(struct hosts *all, struct host *h, const char *rest);
    bool needs_node, takes_text;
} console_commands[] = {
    {"sql", "HOST SQL", "run statements on a host", run_sql, true, true},
    {"kill", "HOST", "crash a host", run_kill, true, false},
    {"stop", "HOST", "shut a host down", run_stop, true, false},
    {"start", "HOST", "start a host again", run_start, false, false},
    {"status", "[HOST]", "show the cluster", run_status, true, false},
    {"log", "HOST", "show the end of a node's log", run_log, false, false},
    {NULL, NULL, NULL, NULL, false, false}};

static void print_help(void)
{
    for (const struct console_command *c = console_commands; c->name != NULL;
         c++) {
        printf("%-7s%-10s%s\n", c->name, c->arguments, c->brief);
    }
    printf("%-17s%s\n", "quit", "stop all hosts, and delete their files");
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

static struct host *find_host(struct hosts *all, const char *word,
                              bool optional)
{
    for (struct host *h = all->list; h < all->list + HOSTS; h++) {
        if (word[0] == '\0' ? optional && h->node != 0
                            : word[0] == h->name && word[1] == '\0') {
            return h;
        }
    }
    return word[0] == '\0' && optional ? all->list : NULL;
}

static bool run_line(struct hosts *all, const char *name, char *rest)
{
    const struct console_command *c = console_commands;
    struct host *h;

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
    h = find_host(all, take_word(&rest), c->arguments[0] == '[');
    if (h == NULL || (rest[0] != '\0') != c->takes_text) {
        return cli_fail("usage: %s %s, where HOST is a, b or c", c->name,
                        c->arguments) == 0;
    }
    if (c->needs_node && h->node == 0) {
        return cli_fail("%c is not running. \"start %c\" starts it", h->name,
                        h->name) == 0;
    }
    return c->run(all, h, rest);
}

/* Returns false at the end of the input. It reads single bytes, so that poll()
 * knows about the following lines. */
static bool read_line(struct hosts *all, char line[LINE_BYTES])
{
    size_t len = 0;

    while (!child_interrupted()) {
        if (!hosts_attend(all, STDIN_FILENO, ATTEND_MS)) {
            continue;
        }
        if (read(STDIN_FILENO, &line[len], 1) != 1 || line[len] == '\n') {
            bool has_line = len > 0 || line[0] == '\n';

            line[len] = '\0';
            return has_line;
        }
        if (++len == LINE_BYTES) {
            cli_fail("a command may have %d bytes", LINE_BYTES - 1);
            snprintf(line, LINE_BYTES, "quit");
            return true;
        }
    }
    return false;
}

bool console_run(struct hosts *all)
{
    static char line[LINE_BYTES];
    bool terminal = isatty(STDIN_FILENO), had_input = false, succeeded = true;

    for (;;) {
        char *rest = line;
        const char *name;

        fputs(terminal ? "> " : "", stdout);
        line[0] = '\0';
        if (!read_line(all, line)) {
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
    while (!terminal && !had_input && !child_interrupted()) {
        (void)hosts_attend(all, -1, ATTEND_MS);
    }
    return succeeded;
}
