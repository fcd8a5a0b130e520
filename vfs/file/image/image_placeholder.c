/* Makes readers wait for the first copy of a database.
 *
 * SQLite takes an empty file for a database without tables, and creates such a
 * file if there is none. A program without the client library does not ask the
 * node whether content is on its way. So during a fetch, the path has an empty
 * file, the *placeholder*, on which the node has the lock that makes new
 * transactions wait.
 *
 * A path can wait long before it has a writer, so the node may *reserve* it. A
 * writer borrows the placeholder of a reserved path, and returns it if it
 * fails.
 *
 * The lock ends if the node is killed. The placeholder therefore also has a
 * -wal of one byte. SQLite insists on deleting that, which a reader without
 * write permission on the directory cannot do. On a read-only copy, the -wal
 * becomes a directory, which SQLite cannot delete for any user. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash_table.h"
#include "base/inode.h"
#include "base/list.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/displace.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/rights.h"

#define LOCK_TRIES 20
#define LOCK_WAIT_US 1000

/* A reader holds this byte only while it takes its shared lock. */
static bool lock_pending_byte(int fd, int tries)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = DB_LOCKS_AT, .l_len = 1};

    for (int i = 0; i < tries; i++) {
        if (fcntl(fd, F_OFD_SETLK, &lock) == 0) {
            return true;
        }
        usleep(LOCK_WAIT_US);
    }
    return false;
}

static int open_unnamed(const struct image_writer *w)
{
    char directory[PATH_MAX];
    int fd;

    path_directory(w->path, directory);
    fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0 && rights_copy(fd, w->temp, RIGHTS_SAME) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

static bool give_name(int fd, const char *path)
{
    return linkat(AT_FDCWD, path_of_fd(fd).text, AT_FDCWD, path,
                  AT_SYMLINK_FOLLOW) == 0;
}

/* A -wal that is there already may be a user's, and stays. */
static void add_wal(const struct image_writer *w)
{
    char wal[PATH_MAX + 8];
    int fd = open_unnamed(w);

    if (fd >= 0) {
        if (write(fd, "", 1) == 1) {
            (void)give_name(
                fd, sidecar_path(wal, sizeof wal, w->path, SIDECAR_WAL));
        }
        close(fd);
    }
}

static bool has_own_wal(const char *path, char wal[PATH_MAX + 8])
{
    struct stat st;

    sidecar_path(wal, PATH_MAX + 8, path, SIDECAR_WAL);
    return lstat(wal, &st) == 0 && (st.st_size == 1 || S_ISDIR(st.st_mode));
}

static void remove_wal(const struct image_writer *w)
{
    char wal[PATH_MAX + 8];

    if (has_own_wal(w->path, wal)) {
        (void)remove(wal);
    }
}

void image_bar(const char *path)
{
    char wal[PATH_MAX + 8];

    if (image_is_reserved(path) && has_own_wal(path, wal) && unlink(wal) == 0) {
        (void)mkdir(wal, 0755);
    }
}

void placeholder_unbar(const char *path)
{
    char wal[PATH_MAX + 8];

    (void)rmdir(sidecar_path(wal, sizeof wal, path, SIDECAR_WAL));
}

void placeholder_hold(struct image_writer *w, bool may_create)
{
    struct stat st;
    bool creates = lstat(w->path, &st) != 0 && errno == ENOENT;
    int fd;

    if (w->placeholder.fd >= 0 || (creates && !may_create)) {
        return;
    }
    fd = creates ? open_unnamed(w)
                 : unlocked_file_open(w->path, O_RDWR | O_NOFOLLOW);
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) != 0 || st.st_size != 0 ||
        !lock_pending_byte(fd, LOCK_TRIES) ||
        (creates && !give_name(fd, w->path))) {
        close(fd);
        return;
    }
    w->placeholder = (struct placeholder){
        .fd = fd, .is_own = creates, .identity = {st.st_dev, st.st_ino}};
    add_wal(w);
}

bool placeholder_is_at_path(const struct image_writer *w)
{
    struct stat st;

    return w->placeholder.fd >= 0 && stat(w->path, &st) == 0 &&
           inode_is(&st, w->placeholder.identity.device,
                    w->placeholder.identity.inode);
}

/* The kernel grants a write lease only for a file that nobody else has open. It
 * announces a later open with a signal, and SIGURG is ignored by default. */
bool placeholder_seize(struct image_writer *w)
{
    struct placeholder *p = &w->placeholder;
    struct stat st;

    p->is_seized = p->is_own && placeholder_is_at_path(w) &&
                   fcntl(p->fd, F_SETSIG, SIGURG) == 0 &&
                   fcntl(p->fd, F_SETLEASE, F_WRLCK) == 0;
    return p->is_seized && fstat(p->fd, &st) == 0 && st.st_size == 0;
}

void placeholder_release(struct image_writer *w)
{
    struct placeholder *p = &w->placeholder;
    bool was_opened;

    if (p->fd < 0) {
        return;
    }
    if (!w->placed && placeholder_seize(w) &&
        displace_empty(NULL, w->path, p->identity) == 0) {
        remove_wal(w);
    } else if (!placeholder_is_at_path(w)) {
        placeholder_unbar(w->path);
    }
    was_opened = p->is_seized && fcntl(p->fd, F_GETLEASE) != F_WRLCK;
    (void)fcntl(p->fd, F_SETLEASE, F_UNLCK);
    if (was_opened && !placeholder_is_at_path(w)) {
        image_keep_locked(p->fd); /* That program must never read it. */
    } else {
        image_unlock(p->fd);
    }
    close(p->fd);
    *p = (struct placeholder){.fd = -1};
}

/* The image or the -wal tells a placeholder from a file of a user. */
void image_remove_placeholder(const char *path)
{
    char temp[PATH_MAX + sizeof IMAGE_SUFFIX];
    struct image_writer w = {.path = path};
    struct stat st;
    int fd;

    if (lstat(path, &st) != 0 || st.st_size != 0) {
        placeholder_unbar(path);
        return;
    }
    if (!has_own_wal(path, temp) &&
        access(sidecar_path(temp, sizeof temp, path, IMAGE_SUFFIX), F_OK) !=
            0) {
        return;
    }
    fd = unlocked_file_open(path, O_RDWR | O_NOFOLLOW);
    w.placeholder = (struct placeholder){
        .fd = fd, .is_own = true, .identity = {st.st_dev, st.st_ino}};
    if (fd >= 0) {
        (void)lock_pending_byte(fd, 1);
        placeholder_release(&w);
    }
}

/* ---- reserved paths ------------------------------------------------------ */

struct reservation {
    struct hash_link link;
    struct placeholder placeholder; /* Its fd is -1 while a writer has it. */
    char path[];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct hash_table reservations;

static struct reservation *find_reservation(const char *path)
{
    for_each_hashed (l, &reservations, hash_text(path)) {
        struct reservation *r = LIST_ENTRY(l, struct reservation, link);

        if (strcmp(r->path, path) == 0) {
            return r;
        }
    }
    return NULL;
}

bool image_is_reserved(const char *path)
{
    bool is;

    pthread_mutex_lock(&mutex);
    is = reservations.count > 0 && find_reservation(path) != NULL;
    pthread_mutex_unlock(&mutex);
    return is;
}

/* The placeholder copies its permissions from an unnamed file. A program that
 * opens it can read the content later, which may turn out to be private. */
void image_reserve(const char *path, const struct file_access *access)
{
    char directory[PATH_MAX], model[32];
    struct image_writer w = {.path = path, .temp = model, .placeholder.fd = -1};
    struct reservation *r;
    int fd;

    if (image_is_reserved(path)) {
        return;
    }
    path_directory(path, directory);
    fd = open(directory, O_TMPFILE | O_RDWR | O_CLOEXEC,
              access != NULL ? 0644 : 0640);
    if (fd < 0) {
        return;
    }
    snprintf(model, sizeof model, "/proc/self/fd/%d", fd);
    if (image_take_owner(fd, path, access) == 0) {
        placeholder_hold(&w, true);
    }
    close(fd);
    if (w.placeholder.fd >= 0) {
        r = must_alloc(sizeof *r + strlen(path) + 1);
        r->placeholder = w.placeholder;
        memcpy(r->path, path, strlen(path) + 1);
        pthread_mutex_lock(&mutex);
        hash_table_put(&reservations, &r->link, hash_text(path));
        pthread_mutex_unlock(&mutex);
    }
}

void image_end_reservation(const char *path)
{
    struct image_writer w = {.path = path};
    struct reservation *r;

    pthread_mutex_lock(&mutex);
    r = find_reservation(path);
    if (r != NULL) {
        hash_table_remove(&reservations, &r->link);
    }
    pthread_mutex_unlock(&mutex);
    if (r != NULL && r->placeholder.fd >= 0) {
        w.placeholder = r->placeholder;
        remove_wal(&w);
        placeholder_release(&w);
    }
    free(r);
}

void placeholder_exchange(struct image_writer *w)
{
    struct reservation *r;

    pthread_mutex_lock(&mutex);
    r = find_reservation(w->path);
    if (r != NULL && (r->placeholder.fd < 0) != (w->placeholder.fd < 0)) {
        struct placeholder other = r->placeholder;

        r->placeholder = w->placeholder;
        w->placeholder = other;
    }
    pthread_mutex_unlock(&mutex);
}
