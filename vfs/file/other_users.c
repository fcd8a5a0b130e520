#include "vfs/file/other_users.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "vfs/file/apply_internal.h"
#include "vfs/file/locked_files.h"

/* Every connection to a database in WAL mode holds a shared lock here. */
#define SHARED_BYTE 0x40000002
/* The lock slots of the -shm file begin at this byte. */
#define SHM_LOCKS_AT 120

enum { IDENTITY_DB = 0, IDENTITY_SHM = 2 };

/* The first members of a file of SQLite's unix VFS. */
struct unix_file {
    const sqlite3_io_methods *methods;
    const sqlite3_vfs *vfs;
    const void *inode;
    int fd;
};

/* Closing a descriptor of our own would drop the node's locks, so SQLite's is
 * borrowed. Returns -1 unless it verifiably is the database file. */
static int borrow_descriptor(const struct apply *a)
{
    const struct file_identity *db = &a->identity[IDENTITY_DB];
    struct unix_file file;
    struct stat st;

    if ((size_t)a->files.vfs->szOsFile < sizeof file) {
        return -1;
    }
    memcpy(&file, a->files.db, sizeof file);
    return file.vfs == a->files.vfs && fstat(file.fd, &st) == 0 &&
                   st.st_dev == db->device && st.st_ino == db->inode
               ? file.fd
               : -1;
}

bool other_users_connected(const struct apply *a)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = SHARED_BYTE,
                         .l_len = 1};
    int fd = borrow_descriptor(a);

    return fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

/* The descriptor stays open until the node's own locks are gone. */
static int open_shm(struct apply *a)
{
    const struct file_identity *shm = &a->identity[IDENTITY_SHM];
    char path[PATH_MAX + 8];
    struct stat st;

    snprintf(path, sizeof path, "%s-shm", a->files.name);
    if (!a->has_shm_fd && lstat(path, &st) == 0 && st.st_dev == shm->device &&
        st.st_ino == shm->inode) {
        a->shm_fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
        a->has_shm_fd = a->shm_fd >= 0;
    }
    return a->has_shm_fd ? a->shm_fd : -1;
}

/* The mark of slot 0 is always 0. Its holder reads the database file alone, and
 * so prevents any checkpoint. */
uint32_t other_users_oldest_reader(struct apply *a)
{
    uint32_t oldest = READ_MARK_UNUSED, reader = 0;
    int fd = open_shm(a);

    for (int i = 0; fd >= 0 && i < READ_SLOTS; i++) {
        uint32_t mark = wal_index_info(&a->index)->read_mark[i];
        struct flock lock = {.l_type = F_WRLCK,
                             .l_whence = SEEK_SET,
                             .l_start = SHM_LOCKS_AT + SLOT_READ0 + i,
                             .l_len = 1};

        if (mark < oldest && fcntl(fd, F_GETLK, &lock) == 0 &&
            lock.l_type != F_UNLCK && lock.l_pid > 0) {
            oldest = mark;
            reader = (uint32_t)lock.l_pid;
        }
    }
    return reader;
}

/* A length of 0 stands for all bytes from `start` on. */
static uint32_t holder_of(const char *path, off_t start, off_t len)
{
    struct flock lock = {.l_type = F_WRLCK,
                         .l_whence = SEEK_SET,
                         .l_start = start,
                         .l_len = len};
    int fd = unlocked_file_open(path, O_RDONLY);
    bool held = fd >= 0 && fcntl(fd, F_GETLK, &lock) == 0 &&
                lock.l_type != F_UNLCK && lock.l_pid > 0;

    if (fd >= 0) {
        close(fd);
    }
    return held ? (uint32_t)lock.l_pid : 0;
}

uint32_t other_users_lock_holder(const char *path)
{
    char shm[PATH_MAX + 8];
    uint32_t writer;

    if (locked_file_is(path)) {
        return 0; /* Closing the -shm would drop the node's locks on it. */
    }
    snprintf(shm, sizeof shm, "%s-shm", path);
    writer = holder_of(shm, SHM_LOCKS_AT + SLOT_WRITE, 1);
    return writer != 0 ? writer : holder_of(path, 0, 0);
}
