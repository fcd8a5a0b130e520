#include "vfs/file/locked_files.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/list.h"

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct hash_table locked;

static uint32_t hash_inode(ino_t inode)
{
    return hash_bytes(&inode, sizeof inode);
}

int locked_file_add(struct locked_file *f, const char *path)
{
    struct stat st;

    if (stat(path, &st) != 0) {
        return -errno;
    }
    f->device = st.st_dev;
    f->inode = st.st_ino;
    pthread_mutex_lock(&mutex);
    hash_table_put(&locked, &f->link, hash_inode(f->inode));
    pthread_mutex_unlock(&mutex);
    return 0;
}

void locked_file_remove(struct locked_file *f)
{
    pthread_mutex_lock(&mutex);
    hash_table_remove(&locked, &f->link);
    pthread_mutex_unlock(&mutex);
}

static bool is_locked(const struct stat *st)
{
    for_each_hashed (l, &locked, hash_inode(st->st_ino)) {
        const struct locked_file *f = LIST_ENTRY(l, struct locked_file, link);
        if (f->device == st->st_dev && f->inode == st->st_ino) {
            return true;
        }
    }
    return false;
}

bool locked_file_is(const char *path)
{
    struct stat st;
    bool is;

    if (stat(path, &st) != 0) {
        return false;
    }
    pthread_mutex_lock(&mutex);
    is = is_locked(&st);
    pthread_mutex_unlock(&mutex);
    return is;
}

/* A descriptor that only names the file has no part in locks, and keeps the
 * path from meaning another file between the look and the opening. */
static int open_checked(const char *path, int flags)
{
    int name = open(path, O_PATH | O_CLOEXEC | (flags & O_NOFOLLOW)), fd;
    char same[32];
    struct stat st;

    if (name < 0) {
        return -errno;
    }
    if (fstat(name, &st) != 0) {
        fd = -errno;
    } else if (!S_ISREG(st.st_mode)) {
        fd = -EINVAL;
    } else if (is_locked(&st)) {
        fd = ERR_BUSY;
    } else {
        snprintf(same, sizeof same, "/proc/self/fd/%d", name);
        fd = open(same, (flags & ~O_NOFOLLOW) | O_CLOEXEC);
        fd = fd < 0 ? -errno : fd;
    }
    close(name);
    return fd;
}

int unlocked_file_open(const char *path, int flags)
{
    int fd;

    pthread_mutex_lock(&mutex);
    fd = open_checked(path, flags);
    pthread_mutex_unlock(&mutex);
    return fd;
}

int unlocked_file_read(const char *path, void *bytes, size_t len)
{
    ssize_t got;
    int fd;

    /* Until it is closed again: nobody locks the file meanwhile. */
    pthread_mutex_lock(&mutex);
    fd = open_checked(path, O_RDONLY);
    got = fd;
    if (fd >= 0) {
        got = pread(fd, bytes, len, 0);
        got = got < 0 ? -errno : got;
        close(fd);
    }
    pthread_mutex_unlock(&mutex);
    return (int)got;
}
