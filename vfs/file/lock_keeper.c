/* The locks belong to open file descriptions, so they pass to the keeper with
 * copies of the descriptors of the database and its -shm.
 *
 * 1. The stopping node finds the processes that have a database open in
 *    /proc/locks. If one may lack the library, the node copies the descriptors
 *    and locks the byte KEPT_AT.
 * 2. The node runs its own executable as the keeper, with those copies.
 * 3. The next node sees KEPT_AT. It takes a shared lock on the write slot, so
 *    that writers stay blocked, and then locks the byte WANTED_AT.
 * 4. The keeper polls every 10 ms, sees WANTED_AT, and releases all its locks
 *    on that database. The node waits up to a second for that. */
#include "vfs/file/lock_keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/select.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/process_facts.h"
#include "vfs/file/db_handle.h"

#define PROCESS_NAME "marmot-locks"
#define FIRST_DESCRIPTOR 3
#define KEPT_AT 140   /* The keeper locks this byte of the -shm. */
#define WANTED_AT 141 /* The next node locks this one. */
#define POLL_US 10000u
#define TAKE_OVER_MS 1000u
#define HOLDERS_MAX 65536u

static struct handle_fds kept[LOCK_KEEPER_DATABASES_MAX];
static unsigned n_kept;

/* A process with a lock on a database file. */
struct holder {
    ino_t inode;
    pid_t pid;
};

static struct holder *holders;
static unsigned n_holders;

static bool set_byte(int fd, short type, off_t at)
{
    struct flock lock = {.l_type = type, .l_start = at, .l_len = 1};

    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

static bool other_has_byte(int fd, off_t at)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = at, .l_len = 1};

    return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

/* ---- the stopping node --------------------------------------------------- */

/* A line is "1: POSIX ADVISORY READ PID MAJOR:MINOR:INODE FIRST LAST". Its
 * device can differ from that of stat(), as on Btrfs. */
static bool parse_lock(char *line, struct holder *out)
{
    const char *words[7], *inode;
    char *rest = NULL;

    for (unsigned i = 0; i < 7; i++) {
        words[i] = strtok_r(i == 0 ? line : NULL, " ", &rest);
        if (words[i] == NULL) {
            return false;
        }
    }
    inode = strrchr(words[5], ':');
    if (inode == NULL || strtoll(words[6], NULL, 10) < DB_LOCKS_AT) {
        return false;
    }
    *out = (struct holder){.inode = strtoull(inode + 1, NULL, 10),
                           .pid = (pid_t)strtol(words[4], NULL, 10)};
    return out->pid > 0;
}

/* fcntl() names only one holder of a lock, which is usually the application. */
static void read_holders(void)
{
    FILE *locks = fopen("/proc/locks", "re");
    char line[256];

    holders = calloc(HOLDERS_MAX, sizeof *holders);
    if (locks == NULL) {
        return;
    }
    while (holders != NULL && n_holders < HOLDERS_MAX &&
           fgets(line, sizeof line, locks) != NULL) {
        n_holders += parse_lock(line, &holders[n_holders]);
    }
    fclose(locks);
}

/* Only root can see the libraries of another user's process. */
static bool may_lack_library(pid_t pid)
{
    struct process_facts facts;

    return process_facts_lacks_marmot(pid) ||
           (geteuid() != 0 &&
            (!process_facts_get(pid, &facts) || facts.user != geteuid()));
}

static bool has_plain_program(sqlite3_file *db)
{
    struct stat st;

    if (!db_handle_has_others(db) || !db_handle_stat(db, &st)) {
        return false;
    }
    if (holders == NULL) {
        read_holders();
    }
    for (unsigned i = 0; holders != NULL && i < n_holders; i++) {
        if (holders[i].inode == st.st_ino && may_lack_library(holders[i].pid)) {
            return true;
        }
    }
    return false;
}

/* The copies lie above the numbers that they get in the keeper. */
static int copy_descriptor(int fd)
{
    return fcntl(fd, F_DUPFD_CLOEXEC,
                 FIRST_DESCRIPTOR + 2 * (int)LOCK_KEEPER_DATABASES_MAX);
}

bool lock_keeper_add(sqlite3_file *db)
{
    struct handle_fds d = db_handle_fds(db);

    if (n_kept == LOCK_KEEPER_DATABASES_MAX || !has_plain_program(db)) {
        return false;
    }
    d = (struct handle_fds){copy_descriptor(d.file), copy_descriptor(d.shm)};
    if (d.file < 0 || d.shm < 0 || !set_byte(d.shm, F_RDLCK, KEPT_AT)) {
        close(d.file);
        close(d.shm);
        return false;
    }
    kept[n_kept++] = d;
    return true;
}

/* A keeper with the node's output would delay a reader of that pipe. */
static bool add_descriptors(posix_spawn_file_actions_t *actions)
{
    int rv = 0, to = 0;

    for (; rv == 0 && to < FIRST_DESCRIPTOR; to++) {
        rv = posix_spawn_file_actions_addopen(actions, to, "/dev/null", O_RDWR,
                                              0);
    }
    for (unsigned i = 0; rv == 0 && i < n_kept; i++) {
        rv = posix_spawn_file_actions_adddup2(actions, kept[i].file, to++) ||
             posix_spawn_file_actions_adddup2(actions, kept[i].shm, to++);
    }
    return rv == 0;
}

static bool spawn_keeper(void)
{
    char name[] = PROCESS_NAME, count[16];
    char *argv[] = {name, count, NULL};
    posix_spawn_file_actions_t actions;
    bool started;
    pid_t child;

    snprintf(count, sizeof count, "%u", n_kept);
    if (posix_spawn_file_actions_init(&actions) != 0) {
        return false;
    }
    started = add_descriptors(&actions) &&
              posix_spawn(&child, "/proc/self/exe", &actions, NULL, argv,
                          environ) == 0;
    posix_spawn_file_actions_destroy(&actions);
    if (started) {
        (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    }
    return started;
}

void lock_keeper_start(void)
{
    bool started = n_kept > 0 && spawn_keeper();

    for (unsigned i = 0; i < n_kept; i++) {
        if (started) {
            close(kept[i].file);
            close(kept[i].shm);
        } else {
            handle_fds_close(kept[i]);
        }
    }
    free(holders);
    holders = NULL;
    n_kept = n_holders = 0;
}

/* ---- the keeper ---------------------------------------------------------- */

bool lock_keeper_is_process(int argc, char **argv)
{
    return argc == 2 && strcmp(argv[0], PROCESS_NAME) == 0;
}

static void release_unneeded(void)
{
    for (unsigned i = n_kept; i-- > 0;) {
        if (other_has_byte(kept[i].shm, WANTED_AT) ||
            !handle_fds_have_others(kept[i])) {
            handle_fds_close(kept[i]);
            kept[i] = kept[--n_kept];
        }
    }
}

int lock_keeper_run(const char *count)
{
    uint64_t end_ms = clock_ms() + LOCK_KEEPER_MS;
    unsigned long given = strtoul(count, NULL, 10);

    /* A node that restarts itself would never reap its child. */
    if (given > LOCK_KEEPER_DATABASES_MAX || chdir("/") != 0 || fork() != 0) {
        return 0;
    }
    (void)setsid();
    (void)prctl(PR_SET_NAME, PROCESS_NAME);
    for (int fd = FIRST_DESCRIPTOR; n_kept < given; fd += 2) {
        kept[n_kept++] = (struct handle_fds){fd, fd + 1};
    }
    /* The node may have inherited descriptors, such as that of flock(1). */
    for (int fd = FIRST_DESCRIPTOR + 2 * (int)given; fd < FD_SETSIZE; fd++) {
        close(fd);
    }
    while (n_kept > 0 && clock_ms() < end_ms) {
        usleep(POLL_US);
        release_unneeded();
    }
    return 0;
}

/* ---- the next node ------------------------------------------------------- */

void lock_keeper_take_over(sqlite3_file *db)
{
    struct handle_fds d = db_handle_fds(db);
    uint64_t end_ms = clock_ms() + TAKE_OVER_MS;

    if (!other_has_byte(d.shm, KEPT_AT) || !handle_fds_share_write_lock(d) ||
        !set_byte(d.shm, F_RDLCK, WANTED_AT)) {
        return;
    }
    while (other_has_byte(d.shm, KEPT_AT) && clock_ms() < end_ms) {
        usleep(POLL_US / 10);
    }
    (void)set_byte(d.shm, F_UNLCK, WANTED_AT);
}
