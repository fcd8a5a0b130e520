/* Keeps the list of *uses*. A use is one database in one process under `marmot
 * run`. It has the session with the node (a syscall_db), the identity with
 * which the process opened the file, and the supervisor's own descriptors.
 *
 * A use begins when a process opens a file of the database, or first uses a
 * descriptor that it has inherited. A child thus gets a session of its own.
 * Later calls find the use by their descriptor (fd_table.h), and mark it busy
 * until served_done(). If the process opens a renamed database under its new
 * name, its older descriptors move to the new use.
 *
 * served_look() ends a use that is not busy once its process has exited, or has
 * closed all its descriptors and no write lock is held on its behalf. */
#include "shim/run/served.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file_io.h"
#include "shim/run/fd_table.h"
#include "shim/run/program.h"

/* This mutex protects all variables below, and those of fd_table.c. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct use *uses;
static struct served *all;
static int news;

/* Each thread caches its last lookup, because a program often reads many rows
 * in succession. */
static _Thread_local struct {
    unsigned age;
    pid_t tid;
    int fd;
    struct use *use;
    struct file_id file;
    uint64_t transaction; /* It is 0 unless `fd` is a WAL. */
} last;

void served_begin(struct served *served, const struct regions *r)
{
    fd_table_begin(r, served_changed);
    all = served;
    news = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
}

int served_news(void)
{
    uint64_t seen;

    (void)!read(news, &seen, sizeof seen);
    return news;
}

void served_changed(void)
{
    uint64_t one = 1;

    (void)!write(news, &one, sizeof one);
}

/* Each use has one element, so a process with several uses may be killed more
 * than once. */
static pid_t *place_of(pid_t pid)
{
    for (int i = 0; i < SERVED_MAX; i++) {
        if (all->pids[i] == pid) {
            return &all->pids[i];
        }
    }
    return NULL;
}

static void close_use(struct use *u)
{
    const int fds[] = {u->main.fd, u->shm.fd, u->wal.fd, u->pidfd, u->pin};
    pid_t *place = place_of(u->pid);

    if (u->door != NULL) {
        if (caller_enter(&u->caller)) {
            syscall_db_report_mode(u->door);
            caller_leave(&u->caller);
        }
        syscall_db_free(u->door); /* the node sees the session end */
    }
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        close_if_open(fds[i]);
    }
    for (unsigned i = 0; i < u->olds; i++) {
        close(u->old[i]);
    }
    if (place != NULL) {
        *place = 0;
    }
    caller_close(&u->caller);
    free(u->old);
    free(u);
}

static struct syscall_db *new_syscall_db(const char *path, const struct use *u)
{
    struct syscall_db *door;

    if (!caller_enter(&u->caller)) {
        return NULL;
    }
    door = syscall_db_new(path, &u->file);
    caller_leave(&u->caller);
    return door;
}

static struct use *make(pid_t pid, const char *path, int file,
                        const struct caller *c)
{
    struct use *u = calloc(1, sizeof *u);
    pid_t *place = place_of(0);

    if (u == NULL || place == NULL || !caller_copy(&u->caller, c)) {
        free(u);
        return NULL;
    }
    u->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    u->main.fd = u->shm.fd = u->wal.fd = -1;
    u->pin = file < 0 ? -1 : fcntl(file, F_DUPFD_CLOEXEC, 0);
    if (file < 0 || fstat(u->pin, &u->file) == 0) {
        u->door = new_syscall_db(path, u);
    }
    if (u->pidfd < 0 || u->door == NULL) {
        close_use(u);
        return NULL;
    }
    u->pid = pid;
    syscall_db_serve(u->door, pid);
    *place = pid;
    u->next = uses;
    uses = u;
    served_changed();
    return u;
}

/* Returns zeros, which match no file, if `fd` cannot be examined. */
static struct file_id identify(int fd)
{
    struct stat st;

    return fd >= 0 && fstat(fd, &st) == 0 ? file_id_of(&st)
                                          : (struct file_id){0};
}

static bool is_at(const struct use *u, pid_t pid, const char *path)
{
    return u->pid == pid && syscall_db_is(u->door, path, NULL);
}

static struct use *find_or_make(pid_t pid, const char *path, int file,
                                const struct caller *c)
{
    for (struct use *u = uses; u != NULL; u = u->next) {
        if (is_at(u, pid, path) &&
            (file < 0 || file_id_equal(identify(file), file_id_of(&u->file)))) {
            return u;
        }
    }
    return make(pid, path, file, c);
}

/* A connection to a replaced file opens the sidecars of the new one. It must
 * keep its old identity, so that the node refuses its writes. */
static struct use *find_for_sidecar(pid_t pid, const char *path,
                                    const struct caller *c)
{
    struct use *oldest = NULL;
    int file;

    for (struct use *u = uses; u != NULL; u = u->next) {
        oldest = u->opening && is_at(u, pid, path) ? u : oldest;
    }
    if (oldest != NULL || !caller_enter(c)) {
        return oldest;
    }
    file = open(path, O_PATH | O_CLOEXEC);
    caller_leave(c);
    oldest = find_or_make(pid, path, file, c);
    close_if_open(file);
    return oldest;
}

struct use *served_find_again(pid_t tid, int fd)
{
    struct use *u = NULL;

    pthread_mutex_lock(&mutex);
    if (last.age == fd_table_age() && last.tid == tid && last.fd == fd) {
        u = last.use;
        u->busy++;
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

bool served_has_file(const struct own_file *own, struct file_id file)
{
    bool has;

    pthread_mutex_lock(&mutex);
    has = file_id_equal(own->id, file);
    pthread_mutex_unlock(&mutex);
    return has;
}

void served_replace(struct use *u, struct own_file *own, int fd)
{
    struct own_file next = {fd, identify(fd)};
    int *old;

    pthread_mutex_lock(&mutex);
    old = own->fd < 0 ? NULL : realloc(u->old, (u->olds + 1) * sizeof *old);
    if (old != NULL) {
        u->old = old;
        u->old[u->olds++] = own->fd;
    }
    *own = next;
    pthread_mutex_unlock(&mutex);
}

/* ---- by descriptor ------------------------------------------------------- */

void served_give(struct use *u, int fd, const struct stat *file)
{
    pthread_mutex_lock(&mutex);
    fd_table_record(u, fd, file_id_of(file));
    pthread_mutex_unlock(&mutex);
    syscall_db_note_closed(u->door, fd); /* The number was free. */
}

int served_claim_life(struct use *u, pid_t tid)
{
    int fd;

    pthread_mutex_lock(&mutex);
    fd = fd_table_claim_life(u, tid);
    pthread_mutex_unlock(&mutex);
    return fd;
}

static bool was_renamed(const struct use *old, const struct use *u)
{
    bool renamed;

    if (old == u || old->pid != u->pid || old->file.st_ino != u->file.st_ino ||
        !caller_enter(&old->caller)) {
        return false;
    }
    renamed =
        syscall_db_was_renamed(old->door, syscall_db_path(u->door), &u->file);
    caller_leave(&old->caller);
    return renamed;
}

/* The descriptors that the process has under a former name now lead to `u`. */
static void follow_rename(struct use *u)
{
    for (const struct use *old = uses; old != NULL; old = old->next) {
        if (was_renamed(old, u)) {
            fd_table_hand_over(old, u);
        }
    }
}

struct use *served_open(pid_t pid, const char *path, int file,
                        const struct caller *caller)
{
    struct use *u;

    pthread_mutex_lock(&mutex);
    u = file >= 0 ? find_or_make(pid, path, file, caller)
                  : find_for_sidecar(pid, path, caller);
    if (u != NULL) {
        u->busy++;
        follow_rename(u);
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

static struct use *examine(pid_t tid, int fd, bool *ours, struct file_id *file)
{
    pid_t pid = program_of(tid);
    struct use *u, *parent;

    if (pid <= 0 || !program_file(tid, fd, file)) {
        /* The descriptor of a hidden process may be any that we have given. */
        *ours = (pid <= 0 || errno != ENOENT) && fd_table_has_number(fd);
        return NULL;
    }
    pthread_mutex_lock(&mutex);
    u = fd_table_find(pid, fd, *file);
    *ours = u != NULL;
    if (u != NULL && u->pid != pid) {
        parent = u;
        u = find_or_make(pid, syscall_db_path(parent->door), parent->pin,
                         &parent->caller);
        if (u != NULL) {
            fd_table_record(u, fd, *file);
            fd_table_inherit(parent, u);
        }
    }
    if (u != NULL) {
        u->busy++;
        last.age = fd_table_age();
        last.tid = tid;
        last.fd = fd;
        last.use = u;
        last.file = *file;
        last.transaction = fd_table_is_wal(fd) ? u->transaction : 0;
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

struct use *served_find(pid_t tid, int fd, bool *ours, struct file_id *file)
{
    struct use *u = last.transaction != 0 ? served_find_again(tid, fd) : NULL;

    if (u != NULL && u->transaction == last.transaction) {
        *ours = true;
        *file = last.file;
        return u;
    }
    if (u != NULL) {
        served_done(u);
    }
    return examine(tid, fd, ours, file);
}

void served_done(struct use *u)
{
    pthread_mutex_lock(&mutex);
    u->busy--;
    pthread_mutex_unlock(&mutex);
}

int served_count(const struct use *u)
{
    int n;

    pthread_mutex_lock(&mutex);
    n = fd_table_count_wals(u);
    pthread_mutex_unlock(&mutex);
    return n;
}

static bool has_ended(const struct use *u)
{
    struct pollfd p = {.fd = u->pidfd, .events = POLLIN};

    return poll(&p, 1, 0) == 1;
}

/* The node would leave a held write lock with the process, which lives on. */
static bool is_closed(const struct use *u)
{
    return u->given == 0 && !syscall_db_is_held(u->door);
}

static void lower_timeout(int *timeout_ms, int ms)
{
    if (ms >= 0 && (*timeout_ms < 0 || ms < *timeout_ms)) {
        *timeout_ms = ms;
    }
}

/* Releases the mutex, because syscall_db_hold() may block briefly. */
static int hold(struct use *u)
{
    int ms = -1;

    u->busy++;
    pthread_mutex_unlock(&mutex);
    if (caller_enter(&u->caller)) {
        ms = syscall_db_hold(u->door);
        caller_leave(&u->caller);
    }
    pthread_mutex_lock(&mutex);
    u->busy--;
    return ms;
}

int served_look(struct pollfd *p, int max, int *timeout_ms)
{
    struct use **at = &uses, *u;
    int n = 0, sweep_ms;

    pthread_mutex_lock(&mutex);
    sweep_ms = fd_table_sweep();
    if (fd_table_has_records() || uses != NULL) {
        lower_timeout(timeout_ms, sweep_ms);
    }
    while ((u = *at) != NULL) {
        if (u->busy == 0 && (is_closed(u) || has_ended(u))) {
            *at = u->next;
            fd_table_take_back(u);
            if (!has_ended(u)) {
                syscall_db_abandon(u->door);
            }
            close_use(u);
            continue;
        }
        lower_timeout(timeout_ms, hold(u));
        if (n + 2 <= max) {
            p[n++] = (struct pollfd){.fd = u->pidfd, .events = POLLIN};
            p[n++] = (struct pollfd){.fd = syscall_db_turn(u->door),
                                     .events = POLLIN};
        }
        /* Other uses may have been inserted before `u` meanwhile. */
        for (at = &uses; *at != u; at = &(*at)->next) {
        }
        at = &u->next;
    }
    pthread_mutex_unlock(&mutex);
    return n;
}
