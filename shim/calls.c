#include "shim/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shim/program.h"
#include "shim/run.h"
#include "shim/served.h"
#include "vfs/guest_door.h"
#include "vfs/managed.h"
#include "vfs/path.h"
#include "vfs/slot_word.h"
#include "vfs/wal_format.h"

/* More than SQLite writes at once: a page and what is before it. */
#define WRITE_MAX (WAL_PAGE_SIZE_MAX + WAL_HEADER_BYTES)

static int listener;
static struct regions regions;
static pthread_mutex_t opening = PTHREAD_MUTEX_INITIALIZER;

void calls_begin(int from, const struct regions *r)
{
    listener = from;
    regions = *r;
}

/* ---- answers ------------------------------------------------------------- */

static void send_answer(const struct seccomp_notif *call, int64_t value,
                        int error, uint32_t flags)
{
    struct seccomp_notif_resp answer = {
        .id = call->id, .val = value, .error = error, .flags = flags};

    /* Who was killed meanwhile waits for nothing. */
    (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer);
}

static void let_pass(const struct seccomp_notif *call)
{
    send_answer(call, 0, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
}

/* enum door_answer or -errno; `value`: what it returns when it is done. */
static void answer(const struct seccomp_notif *call, int what, int64_t value)
{
    if (what == DOOR_PASS) {
        let_pass(call);
    } else {
        send_answer(call, what == DOOR_DONE ? value : 0, what, 0);
    }
}

/* Give the program our descriptor `fd` as its number `number`. */
static int lend(const struct seccomp_notif *call, int fd, int number,
                uint32_t flags, bool as_answer)
{
    struct seccomp_notif_addfd add = {
        .id = call->id,
        .flags = SECCOMP_ADDFD_FLAG_SETFD |
                 (as_answer ? SECCOMP_ADDFD_FLAG_SEND : 0),
        .srcfd = (uint32_t)fd,
        .newfd = (uint32_t)number,
        .newfd_flags = flags};

    return ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &add) < 0 ? -errno : 0;
}

/* The first number of a region that the program does not use; -1: none. */
static int free_number(pid_t tid, enum region region)
{
    struct stat st;

    for (int n = regions.first[region]; n < regions.first[region + 1]; n++) {
        if (!program_stat(tid, n, &st)) {
            return n;
        }
    }
    return -1;
}

/* ---- open ---------------------------------------------------------------- */

static bool ends_in(const char *name, const char *end)
{
    size_t n = strlen(name), e = strlen(end);

    return n > e && strcmp(name + n - e, end) == 0;
}

static bool is_socket(const char *name)
{
    struct stat st;

    return stat(name, &st) == 0 && S_ISSOCK(st.st_mode);
}

/* May the file at `path` be a new database in a folder that a node keeps? */
static bool may_be_kept(const char *path)
{
    char name[PATH_MAX + 16];
    const char *slash = strrchr(path, '/');
    struct stat st;

    snprintf(name, sizeof name, "%.*s/" FOLDER_SOCKET, (int)(slash - path),
             path);
    return is_socket(name) && (stat(path, &st) != 0 || st.st_size == 0);
}

/* Which database does the file belong to that is opened as `name`, and as what?
 * False: none that is managed. */
static bool belongs(const char *name, char base[PATH_MAX], enum region *region)
{
    char marker[PATH_MAX + 16];
    char *path;
    size_t len = strlen(name);

    *region = ends_in(name, "-wal")   ? REGION_WAL
              : ends_in(name, "-shm") ? REGION_SHM
                                      : REGION_MAIN;
    if (ends_in(name, "-journal")) {
        return false;
    }
    snprintf(marker, sizeof marker, "%.*s",
             (int)(*region == REGION_MAIN ? len : len - 4), name);
    path = path_resolve(marker);
    if (path == NULL || path[0] != '/' || strlen(path) >= PATH_MAX) {
        free(path);
        return false;
    }
    snprintf(base, PATH_MAX, "%s", path);
    free(path);
    snprintf(marker, sizeof marker, "%s-marmot", base);
    return is_socket(marker) || (*region == REGION_MAIN && may_be_kept(base));
}

static bool is_same(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* Each file's first descriptor is kept: others may be using it just now. */
static bool keeps(struct use *u, int *place, int fd, const struct stat *file)
{
    struct stat now;

    if (*place >= 0 && fstat(*place, &now) == 0 && is_same(&now, file)) {
        return false;
    }
    served_replace(u, place, fd);
    return true;
}

/* Open it as the program wants it, and give it the descriptor. */
static int give_file(const struct seccomp_notif *call, struct use *u,
                     const char *name, int flags, int mode, enum region region)
{
    int *place = region == REGION_WAL   ? &u->wal
                 : region == REGION_SHM ? &u->shm
                                        : &u->main;
    int number = free_number((pid_t)call->pid, region);
    int fd = number < 0
                 ? -1
                 : open(name, flags | O_CLOEXEC | O_NOCTTY, (mode_t)mode);
    struct stat st;
    bool kept;
    int rc;

    if (fd < 0 || fstat(fd, &st) != 0) {
        return number < 0 ? -EMFILE : -errno;
    }
    if (region == REGION_MAIN) {
        guest_door_identify(u->door, &st);
    }
    served_give(u, number, &st);
    kept = keeps(u, place, fd, &st);
    rc = lend(call, fd, number, (uint32_t)flags & O_CLOEXEC, true);
    if (!kept) {
        close(fd);
    }
    return rc == 0 ? 0 : -EMFILE;
}

static void open_managed(const struct seccomp_notif *call, const char *name,
                         const char *base, int flags, int mode,
                         enum region region)
{
    struct use *u = served_open(program_of((pid_t)call->pid), base);
    int rc =
        u == NULL ? -EMFILE : give_file(call, u, name, flags, mode, region);

    if (rc != 0) {
        send_answer(call, 0, rc, 0);
    }
    if (u != NULL) {
        served_done(u);
    }
}

/* May only be read: it belongs to a node that is not there, or MARMOT_REQUIRE=1
 * asks for one. SQLite then opens it for reading. */
static bool is_refused(const char *path)
{
    static const char magic[] = "SQLite format 3";
    const char *require = getenv("MARMOT_REQUIRE");
    char head[sizeof magic] = "";
    int fd;

    if (managed_is_marked(path)) {
        return true;
    }
    if (require == NULL || strcmp(require, "1") != 0) {
        return false;
    }
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0) {
        (void)!read(fd, head, sizeof head);
        close(fd);
    }
    return memcmp(head, magic, sizeof magic) == 0;
}

static void on_open(const struct seccomp_notif *call, int folder,
                    uint64_t name_at, int flags, int mode)
{
    char said[PATH_MAX], name[PATH_MAX + 64], base[PATH_MAX];
    enum region region;

    if (!program_read_text((pid_t)call->pid, name_at, said, sizeof said) ||
        !program_name((pid_t)call->pid, folder, said, name, sizeof name)) {
        let_pass(call);
        return;
    }
    if (!belongs(name, base, &region)) {
        if (region == REGION_MAIN && is_refused(name)) {
            send_answer(call, 0, -EACCES, 0);
        } else {
            let_pass(call);
        }
        return;
    }
    supervisor_may_wait();
    pthread_mutex_lock(&opening);
    open_managed(call, name, base, flags, mode, region);
    pthread_mutex_unlock(&opening);
}

/* ---- what is done with them ---------------------------------------------- */

static enum region region_of(int fd)
{
    enum region r = REGION_MAIN;

    while (r < REGION_LIFE && fd >= regions.first[r + 1]) {
        r++;
    }
    return r;
}

/* With the session's life in its hands, the node leaves the file to the program
 * as long as that lives, whatever becomes of us. */
static void lend_life(const struct seccomp_notif *call, struct use *u)
{
    int life = guest_door_life(u->door);
    int number = life < 0 ? -1 : free_number((pid_t)call->pid, REGION_LIFE);

    if (number >= 0) {
        (void)lend(call, life, number, O_CLOEXEC, false);
    }
}

/* Is `*ours` the file behind the program's descriptor? A child has inherited
 * it, and a -wal may have been made again: then it is opened. */
static bool have_file(struct use *u, const struct seccomp_notif *call,
                      int *ours)
{
    int fd = (int)call->data.args[0];
    struct stat a, b;

    if (!program_stat((pid_t)call->pid, fd, &a)) {
        return false;
    }
    if (*ours < 0 || fstat(*ours, &b) != 0 || !is_same(&a, &b)) {
        served_replace(u, ours, program_reopen((pid_t)call->pid, fd));
    }
    return *ours >= 0;
}

static int lock(const struct seccomp_notif *call, const struct flock *l,
                struct use *u, enum region region)
{
    int what;

    if (region == REGION_SHM && guest_door_is_vfs(l)) {
        u->has_vfs = true;
    }
    if (u->has_vfs) {
        return DOOR_PASS;
    }
    if (region == REGION_MAIN) {
        supervisor_may_wait();
        return have_file(u, call, &u->main)
                   ? guest_door_lock_main(u->door, u->main, l)
                   : -EAGAIN;
    }
    if (l->l_type == F_WRLCK) {
        supervisor_may_wait();
        if (!have_file(u, call, &u->shm)) {
            return -EAGAIN;
        }
        guest_door_connections(u->door,
                               served_count(u, regions.first[REGION_WAL],
                                            regions.first[REGION_WAL + 1]));
    }
    what = guest_door_lock_shm(u->door, u->shm, l);
    if (l->l_type == F_WRLCK && what == DOOR_DONE) {
        lend_life(call, u);
    } else if (l->l_type == F_WRLCK) {
        served_changed(); /* perhaps it waits for its turn */
    }
    return what;
}

static int write_wal(const struct seccomp_notif *call, struct use *u)
{
    static _Thread_local uint8_t *bytes;
    const struct seccomp_data *c = &call->data;
    pid_t tid = (pid_t)call->pid;
    int fd = (int)c->args[0];
    int64_t at =
        c->nr == SYS_write ? program_place(tid, fd) : (int64_t)c->args[3];

    if (bytes == NULL) {
        bytes = malloc(WRITE_MAX);
    }
    if (bytes == NULL || !have_file(u, call, &u->wal) || at < 0 ||
        c->args[2] > WRITE_MAX ||
        !program_read(tid, c->args[1], bytes, c->args[2])) {
        return -EIO;
    }
    supervisor_may_wait();
    return guest_door_write_wal(u->door, u->wal, bytes, c->args[2], at);
}

/* A reader begins or ends a transaction: there are many of these calls. */
static bool is_readers(const struct flock *l)
{
    return l->l_type != F_WRLCK && guest_door_is_read_lock(l);
}

static void on_lock(const struct seccomp_notif *call, enum region region)
{
    pid_t tid = (pid_t)call->pid;
    int fd = (int)call->data.args[0];
    struct use *u = NULL;
    bool ours = false;
    struct flock l = {0};

    if (program_read(tid, call->data.args[2], &l, sizeof l) &&
        l.l_whence == SEEK_SET) {
        u = region == REGION_SHM && is_readers(&l) ? served_find_again(tid, fd)
                                                   : NULL;
        u = u != NULL ? u : served_find(tid, fd, &ours);
    }
    if (u == NULL) {
        answer(call, ours ? -EAGAIN : DOOR_PASS, 0);
        return;
    }
    guest_door_speak_for(tid);
    answer(call, lock(call, &l, u, region), 0);
    served_done(u);
}

static int decide(const struct seccomp_notif *call, struct use *u,
                  enum region region)
{
    if (u->has_vfs) {
        return DOOR_PASS;
    }
    switch (call->data.nr) {
    case SYS_write:
    case SYS_pwrite64:
        return region == REGION_MAIN ? guest_door_write_main(u->door)
                                     : write_wal(call, u);
    case SYS_ftruncate:
        return region == REGION_WAL ? DOOR_DONE : DOOR_PASS;
    default:
        if (region != REGION_MAIN) {
            return DOOR_DONE;
        }
        supervisor_may_wait();
        return guest_door_sync_main(u->door, u->main);
    }
}

static void on_file(const struct seccomp_notif *call, enum region region)
{
    bool ours;
    struct use *u =
        served_find((pid_t)call->pid, (int)call->data.args[0], &ours);
    bool writes = call->data.nr == SYS_write || call->data.nr == SYS_pwrite64;

    if (u == NULL) {
        answer(call, ours ? -EIO : DOOR_PASS, 0);
        return;
    }
    guest_door_speak_for((pid_t)call->pid);
    answer(call, decide(call, u, region),
           writes ? (int64_t)call->data.args[2] : 0);
    served_done(u);
}

void calls_answer(const struct seccomp_notif *call)
{
    const struct seccomp_data *c = &call->data;

    switch (c->nr) {
    case SYS_openat:
        on_open(call, (int)c->args[0], c->args[1], (int)c->args[2],
                (int)c->args[3]);
        break;
#ifdef SYS_open
    case SYS_open:
        on_open(call, AT_FDCWD, c->args[0], (int)c->args[1], (int)c->args[2]);
        break;
#endif
    case SYS_fcntl:
        on_lock(call, region_of((int)c->args[0]));
        break;
    default:
        on_file(call, region_of((int)c->args[0]));
    }
}
