#include "shim/run/served.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "shim/run/program.h"

/* This mutex protects all variables below. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct use *uses;
static struct served *all;
static struct regions regions;
static int news;

/* Records a descriptor that was given to a program, and its file. */
static struct given {
    struct use *use;
    dev_t dev;
    ino_t inode;
    struct given *next;
} * given[NUMBERS_MAX];

/* Each thread caches its last lookup, because a program often reads many rows
 * in succession. */
static unsigned age = 1; /* An entry with an older age is stale. */
static _Thread_local struct {
    unsigned age;
    pid_t tid;
    int fd;
    struct use *use;
} last;

void served_begin(struct served *served, const struct regions *r)
{
    regions = *r;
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
    const int fds[] = {u->main, u->shm, u->wal, u->pidfd, u->pin};
    pid_t *place = place_of(u->pid);

    if (u->door != NULL) {
        if (caller_enter(&u->caller)) {
            syscall_db_report_mode(u->door);
            caller_leave(&u->caller);
        }
        syscall_db_free(u->door); /* the node sees the session end */
    }
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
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
    u->main = u->shm = u->wal = -1;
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

static bool is_at(const struct use *u, pid_t pid, const char *path)
{
    return u->pid == pid && syscall_db_is(u->door, path, NULL);
}

static struct use *find_or_make(pid_t pid, const char *path, int file,
                                const struct caller *c)
{
    for (struct use *u = uses; u != NULL; u = u->next) {
        if (is_at(u, pid, path) &&
            (file < 0 || served_is_file(file, &u->file))) {
            return u;
        }
    }
    for (struct use *u = uses; u != NULL; u = u->next) {
        u->replaced = u->replaced || is_at(u, pid, path);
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
    if (file >= 0) {
        close(file);
    }
    return oldest;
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
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

struct use *served_find_again(pid_t tid, int fd)
{
    struct use *u = NULL;

    pthread_mutex_lock(&mutex);
    if (last.age == age && last.tid == tid && last.fd == fd) {
        u = last.use;
        u->busy++;
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

bool served_is_file(int fd, const struct stat *file)
{
    struct stat ours;

    return fd >= 0 && fstat(fd, &ours) == 0 && ours.st_dev == file->st_dev &&
           ours.st_ino == file->st_ino;
}

void served_replace(struct use *u, int *place, int fd)
{
    int *old;

    pthread_mutex_lock(&mutex);
    old = *place < 0 ? NULL : realloc(u->old, (u->olds + 1) * sizeof *old);
    if (old != NULL) {
        u->old = old;
        u->old[u->olds++] = *place;
    }
    *place = fd;
    pthread_mutex_unlock(&mutex);
}

/* ---- by descriptor ------------------------------------------------------- */

void served_give(struct use *u, int fd, const struct stat *file)
{
    int span = fd + 1 - filter_band_of(&regions, fd)[REGION_WAL];
    struct given *g;

    pthread_mutex_lock(&mutex);
    age++;
    u->wal_span = span > u->wal_span ? span : u->wal_span;
    for (g = given[fd]; g != NULL && g->use->pid != u->pid; g = g->next) {
    }
    if (g == NULL) {
        g = calloc(1, sizeof *g);
        if (g != NULL) {
            g->next = given[fd];
            given[fd] = g;
        }
    } else {
        g->use->given--;
    }
    if (g != NULL) {
        u->given++;
        g->use = u;
        g->dev = file->st_dev;
        g->inode = file->st_ino;
    }
    pthread_mutex_unlock(&mutex);
}

static void take_all(const struct use *u)
{
    for (int fd = 0; u->given > 0 && fd < NUMBERS_MAX; fd++) {
        for (struct given **at = &given[fd], *g; (g = *at) != NULL;) {
            if (g->use == u) {
                *at = g->next;
                free(g);
            } else {
                at = &g->next;
            }
        }
    }
}

/* Under the mutex. A child has its parent's descriptors. */
static struct use *use_of(pid_t pid, int fd, const struct stat *file)
{
    const struct given *found = NULL;

    for (const struct given *g = given[fd]; g != NULL; g = g->next) {
        if (g->dev != file->st_dev || g->inode != file->st_ino) {
            continue;
        }
        if (g->use->pid == pid) {
            return g->use;
        }
        found = g;
    }
    return found == NULL ? NULL : found->use;
}

struct use *served_find(pid_t tid, int fd, bool *ours)
{
    pid_t pid = program_of(tid);
    struct use *u, *parent;
    struct stat file;

    if (pid <= 0 || !program_stat(tid, fd, &file)) {
        /* The descriptor of a hidden process may be any that we have given. */
        *ours = (pid <= 0 || errno != ENOENT) &&
                __atomic_load_n(&given[fd], __ATOMIC_RELAXED) != NULL;
        return NULL;
    }
    pthread_mutex_lock(&mutex);
    u = use_of(pid, fd, &file);
    *ours = u != NULL;
    if (u != NULL && u->pid != pid) {
        parent = u;
        u = find_or_make(pid, syscall_db_path(parent->door), parent->pin,
                         &parent->caller);
    }
    if (u != NULL) {
        u->busy++;
        last.age = age;
        last.tid = tid;
        last.fd = fd;
        last.use = u;
    }
    pthread_mutex_unlock(&mutex);
    return u;
}

void served_done(struct use *u)
{
    pthread_mutex_lock(&mutex);
    u->busy--;
    pthread_mutex_unlock(&mutex);
}

static int count_in(const struct use *u, enum band band)
{
    const int *first = regions.first[band];
    struct stat st;
    int n = 0;

    for (int fd = first[REGION_WAL];
         n < 2 && fd < first[REGION_WAL] + u->wal_span &&
         fd < first[REGION_LIFE];
         fd++) {
        for (const struct given *g = given[fd]; g != NULL; g = g->next) {
            n += g->use == u && program_stat(u->pid, fd, &st) &&
                 st.st_dev == g->dev && st.st_ino == g->inode;
        }
    }
    return n;
}

int served_count(const struct use *u)
{
    int n;

    pthread_mutex_lock(&mutex);
    n = count_in(u, BAND_HIGH);
    if (regions.first[BAND_LOW][0] != regions.first[BAND_HIGH][0]) {
        n += count_in(u, BAND_LOW);
    }
    pthread_mutex_unlock(&mutex);
    return n < 2 ? n : 2;
}

static bool has_ended(const struct use *u)
{
    struct pollfd p = {.fd = u->pidfd, .events = POLLIN};

    return poll(&p, 1, 0) == 1;
}

/* All its numbers have been reused, so the process has closed the file. A
 * database that is still at its path keeps its session for the next open. */
static bool is_obsolete(const struct use *u)
{
    struct stat st;

    return u->given == 0 && (u->replaced || u->fillable ||
                             (fstat(u->pin, &st) == 0 && st.st_nlink == 0));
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
    int n = 0, ms;

    pthread_mutex_lock(&mutex);
    while ((u = *at) != NULL) {
        if (u->busy == 0 && (has_ended(u) || is_obsolete(u))) {
            *at = u->next;
            age++;
            take_all(u);
            close_use(u);
            continue;
        }
        ms = hold(u);
        if (ms >= 0 && (*timeout_ms < 0 || ms < *timeout_ms)) {
            *timeout_ms = ms;
        }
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
