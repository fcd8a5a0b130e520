/* Random file operations, real tools and faults, compared with one plain
 * directory. Even seeds run as an ordinary user, and odd ones as the test's
 * own, which should be root. MARMOT_SEEDS is FIRST-LAST or one seed.
 *
 * Every operation is applied to the active host's directory and to "plain". A
 * snapshot of "plain" follows each one, with all content and attributes. After
 * a switchover, the next host must have the last snapshot. After a crash, each
 * of its paths must be as in some snapshot of the last two seconds that is not
 * older than the program's last commit. No commit waits for an exempt file, and
 * a new file that was open at the crash may be unfinished. */
#include "tests/unit/hosting/hosts.h"

#include <ftw.h>
#include <xxhash.h>

#include "hosting/mirror/state.h"
#include "tests/seeds.h"

#define ROUNDS 6
#define OPERATIONS 30
#define SNAPSHOTS_MAX (2 * OPERATIONS + 1)
#define FILES_MAX 256
#define LOSS_MS 2000
/* A modification time counts only if the test has set it, before this one. */
#define SET_TIME_MAX 100000

/* Any of these can be a file, a link or a directory. */
static const char *const paths[] = {"p",   "q",   "r",   "s",   "p/x", "p/y",
                                    "q/x", "q/y", "r/x", "r/y", "s/x", "s/y"};
#define PATHS (sizeof paths / sizeof *paths)

/* Each tool has one or two commands, with the directory as $d. A command that
 * fails does so in both directories. */
static const char *const tools[][2] = {
    {"tar cf $d.tar $d && cp -a $d/. $d.copy"},
    {"chmod -R u+w $d; rm -r $d", "tar xpf $d.tar; mkdir -p $d"},
    {"chmod -R u+w $d; rm -r $d", "mkdir -p $d"},
    {"chmod -R u+w $d; find $d ! -type d -delete", "cp -a $d.copy/. $d"},
    {"chmod -R u+w $d; find $d -mindepth 1 -delete"},
    {"rsync -ac --delete $d.copy/ $d"},
    {"cp -a $d.copy $d.new && mv $d $d.old$n", "test -e $d || mv $d.new $d"},
    {"git init -q --bare --template= $d/git && "
     "printf 'commit refs/heads/b%s\\ncommitter a <a> 1 +0000\\ndata 0\\n' $n "
     "| "
     "git -C $d/git fast-import --quiet",
     "git -C $d/git -c safe.directory='*' -c pack.threads=1 gc -q"}};
#define TOOLS (sizeof tools / sizeof *tools)

struct snapshot {
    unsigned count;
    struct {
        char path[96];
        uint64_t description;
    } files[FILES_MAX];
    int64_t until_ms;
};

static struct snapshot history[SNAPSHOTS_MAX], found, *filling;
static unsigned snapshots, seed;
/* The last commit followed this snapshot, and did not wait for these paths. */
static unsigned committed;
static bool was_exempt[PATHS];
static const char *unfinished; /* The crash has interrupted this file. */
static char bytes[3 * MIRROR_CHUNK_BYTES];

static unsigned pick(unsigned count)
{
    return (unsigned)random() % count;
}

static int describe(const char *path, const struct stat *st, int type,
                    struct FTW *place)
{
    const int64_t attributes[] = {
        st->st_mode, st->st_uid, st->st_gid,
        S_ISREG(st->st_mode) && st->st_mtime < SET_TIME_MAX ? st->st_mtime : 0};
    ssize_t len = 0;

    if (type == FTW_SL) {
        len = readlink(path, bytes, sizeof bytes);
    } else if (type == FTW_F) {
        int fd = open(path, O_RDONLY);

        len = read(fd, bytes, sizeof bytes);
        close(fd);
    }
    assert_true(len >= 0 && filling->count < FILES_MAX);
    snprintf(filling->files[filling->count].path, sizeof filling->files->path,
             "%s", place->level > 0 ? strchr(path, '/') + 1 : ".");
    filling->files[filling->count++].description =
        XXH64(bytes, (size_t)len, XXH64(attributes, sizeof attributes, 0));
    return 0;
}

static void take_snapshot(const char *directory, struct snapshot *s)
{
    filling = s;
    s->count = 0;
    s->until_ms = INT64_MAX;
    (void)nftw(directory, describe, 8, FTW_PHYS);
}

static void record_plain(void)
{
    if (snapshots > 0) {
        history[snapshots - 1].until_ms = now_ms;
    }
    take_snapshot("plain", &history[snapshots++]);
}

/* The number is at both ends of the file. */
static void write_file(int top, const char *path, uint64_t number, int flags)
{
    int fd = openat(top, path, O_WRONLY | O_CREAT | O_NOFOLLOW | flags, 0644);
    off_t end = number % 53 == 0 ? 2 * MIRROR_CHUNK_BYTES : 100;
    const struct timespec time = {.tv_sec = (time_t)(number % SET_TIME_MAX)};

    if (fd >= 0) {
        assert_int_equal(pwrite(fd, &number, 8, 0), 8);
        assert_int_equal(pwrite(fd, &number, 8, end), 8);
        assert_int_equal(futimens(fd, (struct timespec[]){time, time}), 0);
        close(fd);
    }
}

/* Root does not reproduce the set-group-id bit of a file. */
static void change_attributes(int top, const char *path, unsigned number)
{
    mode_t mode = (number >> 20 & 077) | (number % 5 == 0 ? 0500 : 0700);
    struct stat st;

    if (number >> 26 & 1) {
        (void)!fchownat(top, path,
                        geteuid() == 0 ? USER + number % 3 : (uid_t)-1,
                        USER + (number >> 27 & 1), AT_SYMLINK_NOFOLLOW);
    } else if (fstatat(top, path, &st, 0) == 0) {
        mode |= S_ISDIR(st.st_mode) ? number >> 18 & 03000 : 0;
        (void)!fchmodat(top, path, mode, 0);
    }
}

enum operation {
    WRITE,
    APPEND,
    REPLACE,
    RENAME,
    RENAME_TOO,
    DELETE,
    SYMBOLIC_LINK,
    HARD_LINK,
    ATTRIBUTES,
    TOP_ATTRIBUTES,
    DIRECTORY,
    DIRECTORY_TOO,
    KINDS
};

/* An operation that fails does so in both directories. */
static void operate(const char *directory, unsigned number)
{
    const char *path = paths[number / KINDS % PATHS];
    const char *to = paths[number / 1000 % (path[1] == '\0' ? 4 : PATHS)];
    int top = open(directory, O_DIRECTORY);
    char target[32];

    snprintf(target, sizeof target, "nowhere/%u", number);
    switch (number % KINDS) {
    case WRITE:
    case APPEND:
        write_file(top, path, number,
                   number % KINDS == WRITE ? O_TRUNC : O_APPEND);
        break;
    case REPLACE:
        write_file(top, "temporary", number, O_TRUNC);
        (void)renameat(top, "temporary", top, path);
        (void)unlinkat(top, "temporary", 0);
        break;
    case RENAME:
    case RENAME_TOO:
        (void)renameat(top, path, top, to);
        break;
    case DELETE:
        (void)unlinkat(top, path, 0);
        (void)unlinkat(top, path, AT_REMOVEDIR);
        break;
    case SYMBOLIC_LINK:
        (void)!symlinkat(target, top, path);
        break;
    case HARD_LINK:
        for (size_t i = 0; i < PATHS; i++) {
            (void)!linkat(top, paths[(number / 1000 + i) % PATHS], top, path,
                          0);
        }
        break;
    case ATTRIBUTES:
        change_attributes(top, path, number);
        break;
    case TOP_ATTRIBUTES:
        change_attributes(top, ".", number % 5 == 0 ? number + 1 : number);
        break;
    default:
        (void)mkdirat(top, paths[number / KINDS % 3], 0755);
    }
    close(top);
}

static void run_tool(const struct host *active, const char *const tool[2])
{
    char script[512];

    for (int i = 0; i < 2 && tool[i] != NULL; i++) {
        snprintf(script, sizeof script,
                 "export HOME=/nonexistent; n=%ld; for d in %s plain; do %s; "
                 "done 2>/dev/null; true",
                 random(), active->path, tool[i]);
        pass(i == 0 ? 0 : pick(2) * pick(2500));
        sh(script);
        record_plain();
    }
}

static void commit_row(struct host *active)
{
    commit(active, LANE_LARGE);
    committed = snapshots - 1;
    for (size_t i = 0; i < PATHS; i++) {
        was_exempt[i] = heat_is_exempt(&active->mirror->watcher.heat, paths[i]);
    }
}

static void work(struct host *active)
{
    snapshots = committed = 0;
    unfinished = NULL;
    record_plain();
    sh("chmod -Rf u+w *.copy *.new; rm -rf *.tar *.copy *.new");
    for (int i = 0; i < OPERATIONS; i++) {
        unsigned number = (unsigned)random();

        if (pick(4) == 0) {
            commit_row(active);
        }
        pass(pick(3) == 0 ? pick(700) : 0);
        if (i == OPERATIONS / 3 || (i > OPERATIONS / 3 && pick(12) == 0)) {
            run_tool(active,
                     tools[i == OPERATIONS / 3 ? 0 : 1 + pick(TOOLS - 1)]);
            continue;
        }
        operate(active->path, number);
        operate("plain", number);
        record_plain();
        /* Only a stop finds a write through a name that the mirror never saw.
         */
        pass(number % KINDS == HARD_LINK ? 700 : 0);
    }
    if (pick(2) == 0) {
        commit_row(active);
    }
    pass(pick(3) == 0 ? pick(3000) : 0);
}

static uint64_t look_up(const struct snapshot *s, const char *path)
{
    for (unsigned i = 0; i < s->count; i++) {
        if (strcmp(s->files[i].path, path) == 0) {
            return s->files[i].description;
        }
    }
    return 0;
}

/* The next host always has the top directory. While that is deleted, the mirror
 * keeps the attributes that it had stored by the time of the deletion. */
static int64_t top_since_ms(int64_t since_ms)
{
    for (unsigned k = snapshots - 1; k > 0; k--) {
        if (history[k].count == 0 && history[k].until_ms >= since_ms) {
            since_ms = history[k - 1].until_ms - LOSS_MS;
        }
    }
    return since_ms;
}

/* Returns the oldest snapshot that the last commit permits. */
static unsigned first_snapshot(const char *path)
{
    for (size_t i = 0; i < PATHS; i++) {
        if (was_exempt[i] && strcmp(path, paths[i]) == 0) {
            return 0;
        }
    }
    return strcmp(path, ".") == 0 ? 0 : committed;
}

/* Such a file counts as absent, so it must not have replaced another. */
static bool is_unfinished(const struct host *h, const char *path)
{
    char command[160];

    snprintf(command, sizeof command,
             "printf 'half written' | cmp -s - %s/%s 2>&-", h->path, path);
    return unfinished != NULL && strcmp(path, unfinished) == 0 &&
           system(command) == 0;
}

static void check_paths(const struct host *h, const struct snapshot *names,
                        int64_t since_ms)
{
    for (unsigned i = 0; i < names->count; i++) {
        const char *path = names->files[i].path;
        uint64_t description =
            is_unfinished(h, path) ? 0 : look_up(&found, path);
        int64_t from_ms =
            strcmp(path, ".") == 0 ? top_since_ms(since_ms) : since_ms;
        bool allowed = false;

        for (unsigned k = first_snapshot(path); k < snapshots; k++) {
            allowed |= history[k].until_ms >= from_ms &&
                       look_up(&history[k], path) == description;
        }
        if (!allowed) {
            fail_msg("seed %u: %s/%s is %s after a %s", seed, h->path, path,
                     description == 0 ? "missing" : "wrong",
                     since_ms == INT64_MAX ? "stop" : "crash");
        }
    }
}

static void check(const struct host *h, int64_t since_ms)
{
    take_snapshot(h->path, &found);
    check_paths(h, &found, since_ms);
    check_paths(h, &history[snapshots - 1], since_ms);
}

static void move_away(const char *directory)
{
    char to[32];

    snprintf(to, sizeof to, "old-%ld", random());
    assert_int_equal(rename(directory, to), 0);
}

/* The program dies while it rewrites a file, alone or with its host. */
static void crash(struct host *h, bool with_host)
{
    char path[16];
    int fd;

    unfinished = paths[pick(PATHS)];
    snprintf(path, sizeof path, "%s/%s", h->path, unfinished);
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, 0644);
    (void)!write(fd, "half written", 12);
    pass(pick(2) * pick(1000));
    close(fd);
    if (with_host) {
        boot(h);
    } else {
        h->request.crashed = true;
        stop(h);
    }
}

static struct host *run_round(struct host *active)
{
    struct host *next = &hosts[pick(3)];
    unsigned fault = pick(6);
    int64_t since_ms;
    char command[96];

    next->paused = next != active && pick(3) == 0;
    work(active);
    next->paused = false;
    since_ms = now_ms - LOSS_MS;
    if (fault < 2) {
        crash(active, fault == 0);
    } else if (fault > 2 || next == active) {
        (fault % 2 == 0 ? stop : hand_over)(active);
        since_ms = INT64_MAX;
    } /* Otherwise the host is cut off, and believes that it has the role. */
    if (pick(5) == 0) {
        move_away(next->path);
    }
    start(next);
    check(next, since_ms);
    /* Hard links may have become separate files. */
    snprintf(command, sizeof command, "exec cp -a %s plain", next->path);
    move_away("plain");
    sh(command);
    if (next != active) {
        operate(active->path, (unsigned)random());
        pass(500);
        active->request.phase = MIRROR_STANDBY;
    }
    return next;
}

static void run_seed(void **state)
{
    struct host *active = a;

    (seed % 2 == 0 ? set_up_ordinary : set_up)(state);
    srandom(seed);
    assert_int_equal(mkdir("plain", 0755), 0);
    start(a);
    for (int i = 0; i < ROUNDS; i++) {
        active = run_round(active);
    }
    work(active);
    pass(3000);
    for (const struct host *h = hosts; h <= c; h++) {
        check(h, INT64_MAX);
        if (h->report.skipped[0] != '\0' || h->report.failed[0] != '\0') {
            fail_msg("seed %u: %s%s", seed, h->report.skipped,
                     h->report.failed);
        }
    }
    tear_down(state);
}

static void the_next_host_has_the_files_of_a_plain_directory(void **state)
{
    unsigned long first = 1, last = seeds(6);

    sh("command -v git >/dev/null && command -v rsync >/dev/null");
    read_seeds(&first, &last);
    for (seed = (unsigned)first; seed <= last; seed++) {
        run_seed(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_host_has_the_files_of_a_plain_directory)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
