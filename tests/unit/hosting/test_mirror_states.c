/* A random program moves files within and between two mirrored directories,
 * receives uploads in pieces, appends to logs and commits. It also acts in the
 * middle of the mirror's steps. MARMOT_SEEDS is FIRST-LAST or one seed.
 *
 * Each file has a number, which is its modification time. The checks are:
 *
 * move    Once the mirror has a file, every stored state has it under some
 *         name, until the program deletes it.
 * commit  When a ticket returns, the mirror has all closed files but the logs
 *         at their paths and in full, and no path that has been deleted.
 * count   If it lacks the end of a log then, the commit is counted.
 * log     Commits soon stop waiting for a log.
 * end     After a switchover, the next host has exactly the same files. */
#include "tests/unit/hosting/hosts.h"

#include <ftw.h>

#include "base/linux_calls.h"
#include "hosting/mirror/state.h"
#include "tests/seeds.h"

#define OPERATIONS 120
#define FILES_MAX 256
#define NUMBERS_MAX 1024
#define NAME_BYTES 160
#define LARGE_BYTES (2 * MIRROR_CHUNK_BYTES + 1)
#define STEPS_MAX 1000
#define LOG_WAIT_MS_MAX 2000

static const char *const logs[] = {"a/requests", "a2/requests"};
/* Any of these can be a file or a directory. */
static const char *const paths[] = {"a/p",    "a/q",    "a/r",   "a2/p",
                                    "a2/q",   "a/p/x",  "a/p/y", "a/q/x",
                                    "a2/p/x", "a2/p/y", "a2/q/x"};
#define PATHS (sizeof paths / sizeof *paths)
#define TOP_PATHS 5

/* The files of both directories. A path begins with "/" or "2/". */
struct listing {
    unsigned count;
    struct file {
        char path[NAME_BYTES];
        int64_t number, size;
    } files[FILES_MAX];
};

enum check { MOVE, COMMIT, COUNT, LOG, END, CHECKS };
static const char *const check_names[CHECKS] = {"move", "commit", "count",
                                                "log", "end"};
static unsigned failures[CHECKS], seed;

static struct run {
    struct listing local, stored, *filling;
    bool was_stored[NUMBERS_MAX], has_failed[CHECKS];
    int64_t numbers, step_ms;
    sqlite3_stmt *entries;
    int open_fd; /* The program keeps this file open; or -1. */
    int64_t open_number;
    char upload[32];    /* This one is incomplete, unless it is empty. */
    unsigned countdown; /* A move follows after this many SQL statements. */
} run;

static unsigned pick(unsigned count)
{
    return (unsigned)random() % count;
}

/* ---- the checks ---------------------------------------------------------- */

static void report(enum check check, const char *path, const char *fault)
{
    if (!run.has_failed[check]) {
        print_message("seed %u: %s: %s %s\n", seed, check_names[check], path,
                      fault);
        failures[check]++;
    }
    run.has_failed[check] = true;
}

static void add_file(struct listing *l, const char *path, int64_t number,
                     int64_t size)
{
    struct file *f = &l->files[l->count++];

    assert_true(l->count < FILES_MAX);
    snprintf(f->path, sizeof f->path, "%s", path);
    f->number = number;
    f->size = size;
}

static int visit(const char *path, const struct stat *st, int type)
{
    if (type == FTW_F) {
        add_file(run.filling, path + 1, st->st_mtime, st->st_size);
    }
    return 0;
}

static void list_host(const struct host *h, struct listing *l)
{
    run.filling = l;
    l->count = 0;
    assert_int_equal(ftw(h->path, visit, 8), 0);
    assert_int_equal(ftw((char[]){h->path[0], '2', '\0'}, visit, 8), 0);
}

static bool has_number(const struct listing *l, int64_t number)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (l->files[i].number == number) {
            return true;
        }
    }
    return false;
}

static const struct file *find_path(const struct listing *l, const char *path)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (strcmp(l->files[i].path, path) == 0) {
            return &l->files[i];
        }
    }
    return NULL;
}

static bool has_file(const struct listing *l, const struct file *f)
{
    const struct file *found = find_path(l, f->path);

    return found != NULL && found->number == f->number &&
           found->size == f->size;
}

static void check_moves(const struct listing *l)
{
    for (unsigned i = 0; i < run.local.count; i++) {
        const struct file *f = &run.local.files[i];

        if (has_number(l, f->number)) {
            run.was_stored[f->number] = true;
        } else if (run.was_stored[f->number]) {
            report(MOVE, f->path, "is stored under no name");
        }
    }
}

static void check_stored_state(void)
{
    run.stored.count = 0;
    while (sqlite3_step(run.entries) == SQLITE_ROW) {
        add_file(&run.stored, sql_text(run.entries, 0),
                 sql_integer(run.entries, 1), sql_integer(run.entries, 2));
    }
    assert_int_equal(sqlite3_reset(run.entries), SQLITE_OK);
    check_moves(&run.stored);
}

static void check_leftovers(enum check check, const struct listing *l)
{
    for (unsigned i = 0; i < l->count; i++) {
        if (find_path(&run.local, l->files[i].path) == NULL) {
            report(check, l->files[i].path, "is left over");
        }
    }
}

static void check_commit(void)
{
    for (unsigned i = 0; i < run.local.count; i++) {
        const struct file *f = &run.local.files[i];

        if (has_file(&run.stored, f) || f->number == run.open_number) {
            continue;
        }
        if (strstr(f->path, "requests") == NULL) {
            report(COMMIT, f->path, "is missing or short");
        } else if (!counts_commit(a)) {
            report(COUNT, f->path, "is passed silently");
        }
    }
    check_leftovers(COMMIT, &run.stored);
}

/* ---- the program --------------------------------------------------------- */

static void extend(int fd, off_t bytes, int64_t number)
{
    const struct timespec time = {.tv_sec = number};
    struct stat st;

    assert_int_equal(fstat(fd, &st), 0);
    assert_int_equal(ftruncate(fd, st.st_size + bytes), 0);
    assert_int_equal(pwrite(fd, &number, sizeof number, 0), sizeof number);
    assert_int_equal(futimens(fd, (struct timespec[]){time, time}), 0);
}

/* Creates the file if it is missing. Does nothing to a directory. */
static void append(const char *path, off_t bytes)
{
    struct stat st;
    int64_t number = stat(path, &st) == 0 ? st.st_mtime : ++run.numbers;
    int fd = open(path, O_WRONLY | O_CREAT, 0644);

    assert_true(run.numbers < NUMBERS_MAX);
    if (fd >= 0) {
        extend(fd, bytes, number);
        close(fd);
    }
}

static void create(const char *path)
{
    if (access(path, F_OK) != 0) {
        append(path, pick(4) == 0 ? LARGE_BYTES : 100);
    }
}

/* A directory moves only between the top paths, so the trees stay shallow. */
static void move(void)
{
    const char *from = paths[pick(PATHS)];
    struct stat st;
    bool is_file = stat(from, &st) == 0 && S_ISREG(st.st_mode);
    const char *to = paths[pick(is_file ? PATHS : TOP_PATHS)];

    switch (pick(6)) {
    case 0:
        (void)syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to,
                      RENAME_EXCHANGE);
        break;
    case 1: /* The old name is used again. */
        (void)rename(from, to);
        (void)mkdir(pick(2) == 0 ? from : "a", 0755);
        create(from);
        break;
    case 2: /* The mirror may never see the name in between. */
        if (rename(from, "a2/between") == 0 && rename("a2/between", to) != 0) {
            assert_int_equal(rename("a2/between", from), 0);
        }
        break;
    default:
        (void)rename(from, to);
    }
    list_host(a, &run.local);
}

static int on_statement(unsigned event, void *db, void *statement, void *text)
{
    (void)event;
    (void)db;
    (void)statement;
    (void)text;
    if (run.countdown > 0 && --run.countdown == 0) {
        move();
    }
    return 0;
}

static int trace(sqlite3 *db, char **error, const void *api)
{
    (void)error;
    (void)api;
    return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, on_statement, db);
}

/* Unlike pass(), this can leave a backlog. */
static void take_steps(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        now_ms += step(a) ? run.step_ms : STEP_MS;
    }
}

/* Returns how long the commit has waited. */
static int64_t commit_row(void)
{
    int64_t began_ms = now_ms;
    bool is_racing = run.countdown > 0;

    list_host(a, &run.local);
    give_ticket(a);
    for (int i = 0; i < STEPS_MAX && !has_stored(a, LANE_LARGE); i++) {
        take_steps(1);
    }
    if (!has_stored(a, LANE_LARGE)) {
        report(COMMIT, "the ticket", "does not return");
    } else if (!is_racing || run.countdown > 0) {
        check_commit();
    }
    return now_ms - began_ms;
}

/* Between file systems, mv(1) copies a file and then deletes it. */
static void move_by_copy(const char *from)
{
    char to[48];
    struct stat st;
    int fd;

    snprintf(to, sizeof to, "%s/filed%ld", from[1] == '2' ? "a" : "a2",
             random());
    assert_int_equal(mkdir(to, 0755), 0);
    assert_int_equal(stat(from, &st), 0);
    snprintf(to + strlen(to), sizeof to - strlen(to), "/copy");
    fd = open(to, O_WRONLY | O_CREAT, 0644);
    extend(fd, st.st_size, st.st_mtime);
    close(fd);
    assert_int_equal(unlink(from), 0);
}

/* Some programs also commit the progress of an upload. */
static void receive_piece(void)
{
    if (run.upload[0] == '\0') {
        snprintf(run.upload, sizeof run.upload, "%s/upload%ld",
                 pick(2) == 0 ? "a" : "a2", random());
    }
    append(run.upload, 10000 + pick(60000));
    if (pick(6) == 0) {
        commit_row();
        if (pick(2) == 0) {
            move_by_copy(run.upload);
        }
        run.upload[0] = '\0';
    } else if (pick(3) == 0) {
        commit_row();
    }
}

static void close_file(void)
{
    if (run.open_fd >= 0) {
        close(run.open_fd);
    }
    run.open_fd = -1;
    run.open_number = 0;
}

static void use_open_file(const char *path)
{
    struct stat st;

    if (run.open_fd < 0) {
        run.open_fd = open(path, O_WRONLY);
        run.open_number = fstat(run.open_fd, &st) == 0 ? st.st_mtime : 0;
    } else if (pick(2) == 0) {
        extend(run.open_fd, 100, run.open_number);
    } else {
        close_file();
    }
}

/* The mirror restarts, loses events, or cannot store one of the directories. */
static void disturb(void)
{
    struct mirror_request request = a->request;
    struct mirror *m = pick(2) == 0 ? a->mirror : a->second;

    switch (pick(3)) {
    case 0:
        boot(a);
        a->request = request;
        break;
    case 1:
        watcher_close(&m->watcher);
        tickets_rescan(m);
        break;
    default:
        m->retry_ms = now_ms + pick(8000);
        failure_set(&m->failure, "the test has failed this directory");
        upload_cancel(m);
        tickets_rescan(m);
    }
}

static void operate(void)
{
    const char *path = paths[pick(PATHS)];
    unsigned kind = pick(32);

    if (kind < 5) {
        create(path);
    } else if (kind < 7) {
        (void)mkdir(paths[pick(TOP_PATHS)], 0755);
    } else if (kind < 14) {
        move();
    } else if (kind < 17) {
        run.countdown = 1 + pick(60);
    } else if (kind < 22) {
        receive_piece();
    } else if (kind < 25) {
        append(logs[pick(2)], 50);
    } else if (kind < 27) {
        use_open_file(path);
    } else if (kind == 27) {
        append(path, 100);
    } else if (kind == 28) {
        (void)remove(path);
    } else if (kind == 29) {
        create("a/temporary");
        (void)rename("a/temporary", path);
        (void)unlink("a/temporary");
    } else if (kind == 30) {
        commit_row();
    } else if (pick(2) == 0) {
        disturb();
    }
    list_host(a, &run.local);
}

/* Each request appends to a log and commits. */
static void serve_requests(void)
{
    const char *log = logs[pick(2)];
    int64_t waited_ms = 0, wait_ms;

    run.countdown = 0;
    close_file();
    commit_row();
    append(log, pick(4) == 0 ? LARGE_BYTES : 50);
    do {
        append(log, 50);
        wait_ms = commit_row();
        waited_ms += wait_ms;
    } while (wait_ms > 0 && waited_ms <= LOG_WAIT_MS_MAX);
    if (wait_ms > 0) {
        report(LOG, log, "keeps commits waiting");
    }
}

/* ---- one run ------------------------------------------------------------- */

/* After a crash, the same host continues in one run of two. */
static void end_run(void)
{
    static struct listing found;
    bool crashes = pick(2) == 0;
    struct host *next = crashes && pick(2) == 0 ? a : b;

    run.countdown = 0;
    close_file();
    if (crashes) {
        boot(a);
    } else {
        stop(a);
    }
    start(next);
    list_host(next, &found);
    check_moves(&found);
    for (unsigned i = 0; !crashes && i < run.local.count; i++) {
        if (!has_file(&found, &run.local.files[i])) {
            report(END, run.local.files[i].path, "is missing or short");
        }
    }
    if (!crashes) {
        check_leftovers(END, &found);
    }
}

static void run_seed(void **state)
{
    unsigned requests_at;
    sqlite3 *db;

    srandom(seed);
    run = (struct run){.open_fd = -1, .step_ms = 20 + pick(30)};
    requests_at = pick(OPERATIONS);
    set_up_two(state);
    assert_int_equal(sqlite3_open("app.db.files", &db), SQLITE_OK);
    sqlite3_auto_extension((void (*)(void))trace);
    start(a);
    pass(500);
    assert_int_equal(
        sqlite3_prepare_v2(
            db,
            "SELECT iif(name = 'more', '2/', '/') || path, mtime_ns / "
            "1000000000, size FROM entries JOIN directories ON id = directory "
            "WHERE mode >> 12 = 8",
            -1, &run.entries, NULL),
        SQLITE_OK);
    after_step = check_stored_state;
    for (unsigned i = 0; i < OPERATIONS; i++) {
        if (i == requests_at) {
            serve_requests();
        }
        operate();
        take_steps(pick(10) == 0 ? pick(20) : pick(2) * pick(3));
    }
    end_run();
    sqlite3_reset_auto_extension();
    sqlite3_finalize(run.entries);
    sqlite3_close(db);
    tear_down(state);
}

static void every_stored_state_has_the_moved_and_the_committed_files(
    void **state)
{
    unsigned long first = 1, last = seeds(20);
    unsigned total = 0;

    read_seeds(&first, &last);
    for (seed = (unsigned)first; seed <= last; seed++) {
        run_seed(state);
    }
    for (int i = 0; i < CHECKS; i++) {
        print_message("%s: %u seeds fail\n", check_names[i], failures[i]);
        total += failures[i];
    }
    assert_int_equal(total, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(
        every_stored_state_has_the_moved_and_the_committed_files)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
