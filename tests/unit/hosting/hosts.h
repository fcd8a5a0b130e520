/* Three mirrors in one process, with real directories and a fake clock. One
 * plain SQLite file stands for the replicated database. A test runs in a
 * temporary directory, where "a", "b" and "c" are the hosts' directories.
 * set_up_two() adds the second directories "a2", "b2" and "c2". */
#ifndef TESTS_UNIT_HOSTING_HOSTS_H
#define TESTS_UNIT_HOSTING_HOSTS_H

#include "tests/unit/folder.h"

#include <fcntl.h>
#include <grp.h>
#include <signal.h>
#include <sqlite3.h>
#include <string.h>
#include <unistd.h>

#include "hosting/mirror/entry.h"
#include "hosting/mirror/mirror.h"

#define STEP_MS 100
#define USER 64990
#define SAME "diff -r --no-dereference "
/* These follow the name of a host. */
#define STATE ".state/.marmot-mirror-app.db.files/data"
#define SAVED STATE "/saved"

struct host {
    char path[2];
    struct mirror_options options;
    struct mirror *mirror; /* It is NULL while the host is down. */
    struct mirror *second; /* It is NULL without a second directory. */
    struct mirror_request request;
    struct mirror_report report;
    bool paused;
};

static struct host hosts[3];
static struct host *const a = hosts, *const b = hosts + 1, *const c = hosts + 2;
static char folder[FOLDER_MAX];
static int64_t now_ms;
static uint64_t generation, ticket;
static void (*after_step)(void); /* If set, it sees each stored state. */

static inline void sh(const char *command)
{
    if (system(command) != 0) {
        fail_msg("%s", command);
    }
}

/* If the test is root, it continues as USER, who is also in the next group. */
static inline void become_ordinary(void)
{
    if (geteuid() == 0) {
        assert_int_equal(setgroups(1, (gid_t[]){USER + 1}), 0);
        assert_int_equal(setresgid(USER, USER, 0), 0);
        assert_int_equal(setresuid(USER, USER, 0), 0);
    }
}

/* MARMOT_SEEDS overrides the range with FIRST-LAST or one seed. */
static inline void read_seeds(unsigned long *first, unsigned long *last)
{
    const char *range = getenv("MARMOT_SEEDS");
    char *end;

    if (range != NULL) {
        *first = strtoul(range, &end, 10);
        *last = *end == '-' ? strtoul(end + 1, NULL, 10) : *first;
    }
}

static inline void says(const char *text, const char *part)
{
    if (strstr(text, part) == NULL) {
        fail_msg("\"%s\" lacks \"%s\"", text, part);
    }
}

static inline void run_sql(const char *path, const char *text)
{
    sqlite3 *db;

    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db, text, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(db);
}

static inline void halt(struct host *h)
{
    if (h->mirror != NULL) {
        mirror_free(h->mirror);
    }
    if (h->second != NULL) {
        mirror_free(h->second);
    }
    h->mirror = h->second = NULL;
}

static inline void boot(struct host *h)
{
    halt(h);
    h->mirror = mirror_new(&h->options, h->options.roots);
    if (h->options.count > 1) {
        h->second = mirror_new(&h->options, h->options.roots + 1);
        mirror_join(h->second, h->mirror);
    }
    h->request = (struct mirror_request){0};
}

static inline bool step_directory(struct host *h, struct mirror *m)
{
    bool more;

    if (m == NULL || h->paused) {
        return false;
    }
    more = mirror_step(m, &h->request, now_ms, &h->report);
    if (after_step != NULL) {
        after_step();
    }
    return more;
}

static inline bool step(struct host *h)
{
    bool more;

    h->report = (struct mirror_report){.ready = true};
    more = step_directory(h, h->mirror);
    return step_directory(h, h->second) || more;
}

static inline void pass(int64_t ms)
{
    for (int64_t end_ms = now_ms + ms; now_ms < end_ms; now_ms += STEP_MS) {
        for (struct host *h = hosts; h <= c; h++) {
            for (int i = 0; step(h); i++) {
                assert_true(i < 1000);
            }
        }
    }
}

/* Runs a command, and gives the mirrors time to follow. */
static inline void change(const char *command)
{
    sh(command);
    pass(2000);
}

static inline bool has_stored(const struct host *h, enum files_lane lane)
{
    return mirror_stored_ticket(h->mirror, lane) == ticket &&
           (h->second == NULL ||
            mirror_stored_ticket(h->second, lane) == ticket);
}

static inline void give_ticket(struct host *h)
{
    (void)mirror_take_ticket(h->mirror, ++ticket, now_ms);
    if (h->second != NULL) {
        (void)mirror_take_ticket(h->second, ticket, now_ms);
    }
}

/* Returns true if the node would count a commit as one before its files. */
static inline bool counts_commit(const struct host *h)
{
    return mirror_lacks_exempt_file(h->mirror) ||
           (h->second != NULL && mirror_lacks_exempt_file(h->second));
}

/* As a commit of the program: steps the host until that lane has returned a new
 * ticket. Returns the number of steps. */
static inline int commit(struct host *h, enum files_lane lane)
{
    int steps = 0;

    give_ticket(h);
    for (; !has_stored(h, lane); steps++) {
        now_ms += step(h) ? 1 : STEP_MS;
        if (steps == 1000) {
            fail_msg("%s returns no ticket: %s", h->path, h->report.failed);
        }
    }
    return steps;
}

static inline int64_t count(const char *text)
{
    sqlite3_stmt *s;
    int64_t value;
    sqlite3 *db;

    sqlite3_open("app.db.files", &db);
    sqlite3_prepare_v2(db, text, -1, &s, NULL);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    value = sqlite3_column_int64(s, 0);
    sqlite3_finalize(s);
    sqlite3_close(db);
    return value;
}

static inline void enter(struct host *h, enum mirror_phase phase)
{
    h->request.phase = phase;
    for (int i = 0; i == 0 || !h->report.ready; i++) {
        now_ms += step(h) ? 1 : STEP_MS;
        if (i == 1000) {
            fail_msg("%s is not ready: %s", h->path, h->report.failed);
        }
    }
}

static inline void start(struct host *h)
{
    h->request = (struct mirror_request){.run = h->request.run + 1,
                                         .generation = ++generation,
                                         .lease_end_us = UINT64_MAX};
    enter(h, MIRROR_STARTING);
    h->request.phase = MIRROR_RUNNING;
}

static inline void stop(struct host *h)
{
    enter(h, MIRROR_STOPPING);
    h->request.phase = MIRROR_STANDBY;
}

/* As stop(), for a switchover. */
static inline void hand_over(struct host *h)
{
    h->request.hands_over = true;
    stop(h);
}

static inline int set_up_directories(bool has_second)
{
    after_step = NULL;
    make_folder(folder);
    assert_int_equal(chdir(folder), 0);
    signal(SIGIO, SIG_IGN);
    run_sql("app.db.files", "PRAGMA journal_mode = WAL");
    now_ms = 1000000;
    for (struct host *h = hosts; h <= c; h++) {
        struct mirror_flags flags = {0};
        struct failure failure = {0};
        char value[16], second[16];

        *h = (struct host){.path = {(char)('a' + (h - hosts))}};
        assert_int_equal(mkdir(h->path, 0755), 0);
        snprintf(value, sizeof value, "data=%s", h->path);
        mirror_flags_add(&flags, MIRROR_FLAG_FILES, value);
        if (has_second) {
            snprintf(second, sizeof second, "more=%s2", h->path);
            assert_int_equal(mkdir(strchr(second, '=') + 1, 0755), 0);
            mirror_flags_add(&flags, MIRROR_FLAG_FILES, second);
        }
        mirror_flags_add(&flags, MIRROR_FLAG_EXCLUDE, "*.log");
        assert_true(
            mirror_options_parse(&h->options, "app.db", &flags, &failure));
        h->options.vfs = "unix";
        snprintf(h->options.state_parent, PATH_MAX, "%s.state", h->path);
        assert_int_equal(mkdir(h->options.state_parent, 0755), 0);
        boot(h);
    }
    return 0;
}

static inline int set_up(void **state)
{
    (void)state;
    return set_up_directories(false);
}

static inline int set_up_two(void **state)
{
    (void)state;
    return set_up_directories(true);
}

static inline int set_up_ordinary(void **state)
{
    become_ordinary();
    return set_up(state);
}

static inline int tear_down(void **state)
{
    (void)state;
    halt(a);
    halt(b);
    halt(c);
    if (setresuid(0, 0, 0) == 0) {
        (void)!setresgid(0, 0, 0);
    } else {
        sh("chmod -R u+rwx .");
    }
    assert_int_equal(chdir("/"), 0);
    drop_folder(folder);
    return 0;
}

#endif
