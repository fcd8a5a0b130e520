/* Maps the descriptors of a compiled-in SQLite to their syscall_db, and passes
 * it their locks, writes, syncs and truncations. A -wal or -shm is recognized
 * by its name when it is opened, and a database file at SQLite's first lock.
 * The files of an SQLite that has Marmot's VFS are not tracked (covered.h).
 *
 * All descriptors of one database in a process share a reference-counted
 * syscall_db, the *door*, which is freed when the last of them closes. A child
 * of fork() gets its own door at its first lock or write on an inherited
 * descriptor. If a renamed database is opened under its new name, the older
 * descriptors move to the door of that name.
 *
 * The table has two levels, and its chunks are never freed, so a lookup needs
 * no lock. One mutex serializes the changes. */
#include "shim/syscall/files.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/inode.h"
#include "base/path.h"
#include "shim/no_sqlite.h"
#include "shim/syscall/covered.h"
#include "shim/syscall/syscall_db.h"
#include "shim/syscall/syscall_db_restart.h"
#include "vfs/client/guest_fork.h"
#include "vfs/client/guest_inherit.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

/* Descriptors beyond CHUNK * CHUNKS are not tracked. The files that they would
 * write to are locked. */
#define CHUNK 1024
#define CHUNKS 1024

/* /proc appends this to a deleted file's name. */
#define DELETED " (deleted)"

enum kind { MAIN, WAL, SHM };

struct shim_file {
    enum kind kind;
    pid_t pid; /* The process that opened the file. */
    dev_t dev;
    ino_t inode;
    struct shared_door *door;
};

/* A syscall_db, and the number of files that refer to it. */
struct shared_door {
    struct syscall_db *door;
    pid_t pid;
    unsigned files;
    /* This one served the file under its previous name. It is kept alive,
     * because another thread may still be in one of its calls. */
    struct shared_door *former;
    struct shared_door *next;
};

static struct shim_file **table[CHUNKS];
static bool any;

static pthread_once_t once = PTHREAD_ONCE_INIT;
/* This mutex protects all variables below. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct shared_door *doors;

/* ---- fork ---------------------------------------------------------------- */

static void before_fork(void)
{
    pthread_mutex_lock(&mutex);
}

static void after_fork(void)
{
    pthread_mutex_unlock(&mutex);
}

static void install(void)
{
    no_sqlite();
    /* This registers the client library's fork handlers first, so that fork()
     * takes the mutexes in the usual order. */
    (void)guest_fork_pid();
    pthread_atfork(before_fork, after_fork, after_fork);
}

/* ---- the table ----------------------------------------------------------- */

bool files_any(void)
{
    return __atomic_load_n(&any, __ATOMIC_RELAXED);
}

static struct shim_file **place_of(int fd)
{
    struct shim_file **chunk;

    if (fd < 0 || fd >= CHUNK * CHUNKS) {
        return NULL;
    }
    chunk = __atomic_load_n(&table[fd / CHUNK], __ATOMIC_ACQUIRE);
    return chunk == NULL ? NULL : &chunk[fd % CHUNK];
}

struct shim_file *files_get(int fd)
{
    struct shim_file **place = place_of(fd);

    return place == NULL ? NULL : __atomic_load_n(place, __ATOMIC_ACQUIRE);
}

static void unlist(const struct shared_door *d)
{
    struct shared_door **at = &doors;

    while (*at != d) {
        at = &(*at)->next;
    }
    *at = d->next;
}

static void unref_db(struct shared_door *d)
{
    if (--d->files > 0) {
        return;
    }
    unlist(d);
    while (d != NULL) {
        struct shared_door *former = d->former;

        syscall_db_free(d->door);
        free(d);
        d = former;
    }
}

static void forget(int fd)
{
    struct shim_file **place = place_of(fd), *f = *place;

    if (f != NULL) {
        __atomic_store_n(place, NULL, __ATOMIC_RELEASE);
        syscall_db_note_closed(f->door->door, fd);
        syscall_db_connection(f->door->door, f->kind == WAL ? -1 : 0);
        unref_db(f->door);
        free(f);
    }
}

/* Calls getpid() directly, because a child of vfork() shares our memory. */
static bool is_ours(const struct shim_file *f)
{
    return f->pid == (pid_t)syscall(SYS_getpid);
}

void files_closed(int fd)
{
    struct shim_file *f = files_get(fd);

    if (f != NULL && is_ours(f)) {
        pthread_mutex_lock(&mutex);
        forget(fd);
        pthread_mutex_unlock(&mutex);
    }
}

static bool make_place(int fd)
{
    if (fd < 0 || fd >= CHUNK * CHUNKS) {
        return false;
    }
    if (table[fd / CHUNK] == NULL) {
        __atomic_store_n(&table[fd / CHUNK],
                         calloc(CHUNK, sizeof(struct shim_file *)),
                         __ATOMIC_RELEASE);
    }
    return table[fd / CHUNK] != NULL;
}

/* ---- databases ----------------------------------------------------------- */

/* Finds or creates the syscall_db for `path`. If `st` is NULL, it is for the
 * file that SQLite has locked there. If that file is no longer known, it has
 * been replaced, which the node will report. */
static struct shared_door *find_or_create_db(const char *path,
                                             const struct stat *st)
{
    static const struct stat replaced;
    const struct shared_door *parents = NULL;
    struct shared_door *d;
    pid_t pid = getpid();

    for (d = doors; d != NULL; d = d->next) {
        if (!syscall_db_is(d->door, path, st)) {
            continue;
        }
        if (d->pid == pid) {
            return d;
        }
        parents = d;
    }
    d = calloc(1, sizeof *d);
    if (d == NULL) {
        return NULL;
    }
    d->pid = pid;
    d->door = syscall_db_new(path, st == NULL ? &replaced : st);
    if (d->door == NULL) {
        free(d);
        return NULL;
    }
    if (st == NULL && parents != NULL) {
        syscall_db_identify_as(d->door, parents->door);
    }
    d->next = doors;
    doors = d;
    return d;
}

static void take_over(struct shared_door *d, struct shared_door *old)
{
    struct shared_door **end = &d->former;

    for (int chunk = 0; chunk < CHUNKS; chunk++) {
        for (int i = 0; table[chunk] != NULL && i < CHUNK; i++) {
            struct shim_file *f = table[chunk][i];

            if (f != NULL && f->door == old) {
                syscall_db_connection(d->door, f->kind == WAL ? 1 : 0);
                __atomic_store_n(&f->door, d, __ATOMIC_RELEASE);
            }
        }
    }
    d->files += old->files;
    unlist(old);
    while (*end != NULL) {
        end = &(*end)->former;
    }
    *end = old;
}

/* A new connection takes no lock on a file that another connection has open,
 * so a rename shows only when it opens the -wal. */
static void follow_rename(const char *path)
{
    struct shared_door *old = doors, *d;
    struct stat st;

    if (old == NULL || stat(path, &st) != 0) {
        return;
    }
    while (old != NULL && (old->pid != guest_fork_pid() ||
                           !syscall_db_was_renamed(old->door, path, &st))) {
        old = old->next;
    }
    d = old != NULL ? find_or_create_db(path, &st) : NULL;
    if (d != NULL) {
        take_over(d, old);
    }
}

static struct shim_file *remember(int fd, enum kind kind, const char *path,
                                  const struct stat *main)
{
    struct shim_file *f = malloc(sizeof *f);
    struct shared_door *d = NULL;
    struct stat st;

    pthread_once(&once, install);
    pthread_mutex_lock(&mutex);
    if (f != NULL && fstat(fd, &st) == 0 && make_place(fd)) {
        if (kind == WAL) {
            follow_rename(path);
        }
        d = find_or_create_db(path, main);
        if (d != NULL) {
            d->files++; /* forget() could otherwise drop the last reference. */
        }
        forget(fd);
    }
    if (d == NULL) {
        free(f);
        f = NULL;
    } else {
        syscall_db_connection(d->door, kind == WAL ? 1 : 0);
        *f = (struct shim_file){kind, d->pid, st.st_dev, st.st_ino, d};
        __atomic_store_n(place_of(fd), f, __ATOMIC_RELEASE);
        __atomic_store_n(&any, true, __ATOMIC_RELAXED);
    }
    pthread_mutex_unlock(&mutex);
    return f;
}

bool files_opened(int fd, const char *name, const void *caller)
{
    size_t len = strlen(name);
    const char *end = len > 4 ? name + len - 4 : "";
    enum kind kind = strcmp(end, "-wal") == 0 ? WAL : SHM;
    char base[PATH_MAX], *path;
    const struct shim_file *f;

    if (files_any()) {
        files_closed(fd); /* An earlier close may have bypassed this library. */
    }
    if ((kind == SHM && strcmp(end, "-shm") != 0) || len >= sizeof base ||
        covered_has_sqlite(caller) || managed_is_misnamed(name)) {
        return true;
    }
    snprintf(base, sizeof base, "%.*s", (int)(len - 4), name);
    path = path_resolve(base);
    f = path != NULL ? remember(fd, kind, path, NULL) : NULL;
    free(path);
    return f == NULL || kind != WAL ||
           syscall_db_admits_connection(f->door->door);
}

bool files_has_database(const char *path)
{
    const struct shared_door *d;

    pthread_once(&once, install);
    pthread_mutex_lock(&mutex);
    follow_rename(path);
    for (d = doors; d != NULL && !syscall_db_is(d->door, path, NULL);) {
        d = d->next;
    }
    pthread_mutex_unlock(&mutex);
    return d != NULL;
}

/* A program may exit after a failed pragma without closing its connection. */
__attribute__((destructor)) static void report_at_exit(void)
{
    if (files_any() && pthread_mutex_trylock(&mutex) == 0) {
        struct shared_door *d = doors;

        /* They stay allocated, so the report can run without the mutex. */
        for (struct shared_door *kept = d; kept != NULL; kept = kept->next) {
            kept->files++;
        }
        pthread_mutex_unlock(&mutex);
        for (; d != NULL; d = d->next) {
            syscall_db_report_mode(d->door);
        }
    }
}

bool files_path(int fd, char path[PATH_MAX])
{
    return path_read_link(path_of_fd(fd).text, path) && path[0] == '/';
}

struct shim_file *files_locked(int fd)
{
    char path[PATH_MAX];
    struct stat st;
    ssize_t len;

    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || !files_path(fd, path)) {
        return NULL;
    }
    len = (ssize_t)strlen(path) - (ssize_t)strlen(DELETED);
    if (len > 0 && strcmp(path + len, DELETED) == 0) {
        path[len] = '\0';
    }
    return remember(fd, MAIN, path, &st);
}

/* ---- file operations ----------------------------------------------------- */

bool files_is_still(const struct shim_file *f, int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && inode_is(&st, f->dev, f->inode);
}

/* A child continues to use its parent's files, with its own session and the
 * locks that SQLite believes it holds. Returns NULL if memory runs out. */
static struct shim_file *own(struct shim_file *f, int fd)
{
    char *path;

    if (f->pid == guest_fork_pid()) {
        return f;
    }
    path = strdup(syscall_db_path(f->door->door));
    f = path == NULL ? NULL : remember(fd, f->kind, path, NULL);
    if (f != NULL) {
        guest_inherit_locks(path);
    }
    free(path);
    return f;
}

int files_lock(struct shim_file *f, int fd, const struct flock *l,
               const void *caller)
{
    if (l->l_whence != SEEK_SET ||
        (l->l_type == F_WRLCK && !files_is_still(f, fd))) {
        return SYSCALL_PASS;
    }
    f = own(f, fd);
    if (f == NULL) {
        return -EAGAIN;
    }
    if (l->l_type == F_WRLCK) {
        syscall_restart_note_caller(f->door->door, caller);
    }
    return f->kind == MAIN  ? syscall_db_lock_main(f->door->door, fd, l)
           : f->kind == SHM ? syscall_db_lock_shm(f->door->door, fd, l)
                            : SYSCALL_PASS;
}

/* Returns `answer`. */
static int noted(struct syscall_db *d, int wal, int answer)
{
    if (answer < 0) {
        syscall_db_note_failure(d, wal);
    }
    return answer;
}

int files_write(struct shim_file *f, int fd, const void *bytes, size_t len,
                off_t offset)
{
    struct syscall_db *d;

    if (f->kind == SHM || !files_is_still(f, fd)) {
        return SYSCALL_PASS;
    }
    f = own(f, fd);
    if (f == NULL) {
        return -EIO;
    }
    d = f->door->door;
    if (f->kind == WAL) {
        return offset < 0
                   ? -EIO
                   : noted(d, fd,
                           syscall_db_write_wal(d, fd, bytes, len, offset));
    }
    return syscall_db_is_creating(d)
               ? noted(d, -1, syscall_db_write_first(d, fd, bytes, len, offset))
               : syscall_db_write_main(d, offset);
}

int files_write_vector(struct shim_file *f, int fd)
{
    return f->kind == SHM || !files_is_still(f, fd)
               ? SYSCALL_PASS
               : syscall_db_write_other(f->door->door);
}

bool files_managed_now(struct shim_file *f)
{
    return f->kind == SHM && syscall_db_managed(f->door->door, true);
}

/* The node syncs and truncates the WAL. */
static bool is_nodes(const struct shim_file *f, int fd)
{
    return f->kind == WAL && syscall_db_managed(f->door->door, false) &&
           files_is_still(f, fd);
}

int files_truncate(int fd)
{
    const struct shim_file *f = files_get(fd);

    if (f != NULL && f->kind == MAIN && files_is_still(f, fd)) {
        return syscall_db_truncate_main(f->door->door);
    }
    return f != NULL && is_nodes(f, fd) ? SYSCALL_DONE : SYSCALL_PASS;
}

int files_sync(int fd)
{
    const struct shim_file *f = files_get(fd);

    if (f != NULL && f->kind == MAIN && files_is_still(f, fd)) {
        return noted(f->door->door, -1,
                     syscall_db_sync_main(f->door->door, fd));
    }
    return f != NULL && is_nodes(f, fd) ? SYSCALL_DONE : SYSCALL_PASS;
}

/* After fork(), both processes share the file offset. */
off_t files_place(int fd)
{
    const struct shim_file *f = files_get(fd);

    return f != NULL && is_ours(f) ? lseek(fd, 0, SEEK_CUR) : -1;
}
