/* The locks are taken through SQLite's own descriptors, because closing another
 * one of the same file would drop all locks on it. A server has thousands of
 * sockets, so each process searches its descriptors only once. SQLite keeps an
 * inherited descriptor open for as long as it believes in the locks. */
#include "vfs/client/guest_inherit.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/buf.h"
#include "base/sidecar.h"
#include "vfs/client/guest_fork.h"

/* Where SQLite locks (os.h, os_unix.c): SHARED on the database; "somebody has
 * it open" on the -shm. */
#define SHARED_FIRST 0x40000002
#define SHARED_SIZE 510
#define SHM_IN_USE 128

/* The regular files that a process had open at its first call. */
struct open_files {
    pid_t pid;
    size_t count;
    struct open_file {
        int fd;
        ino_t inode;
    } files[];
};

/* Returns NULL if the descriptors cannot be listed now. */
static struct open_files *list_files(pid_t pid)
{
    struct open_files head = {.pid = pid}, *list;
    DIR *all = opendir("/proc/self/fd");
    const struct dirent *one;
    struct stat st;
    struct buf out;
    size_t len;

    if (all == NULL) {
        return NULL;
    }
    buf_init(&out, SIZE_MAX / 2);
    (void)buf_append(&out, &head, sizeof head);
    while ((one = readdir(all)) != NULL) {
        struct open_file file = {atoi(one->d_name), 0}; /* 0 for "." */

        if (file.fd > 0 && fstat(file.fd, &st) == 0 && S_ISREG(st.st_mode)) {
            file.inode = st.st_ino;
            (void)buf_append(&out, &file, sizeof file);
        }
    }
    closedir(all);
    list = (void *)buf_take(&out, &len);
    buf_close(&out);
    if (list != NULL) {
        list->count = (len - sizeof head) / sizeof list->files[0];
    }
    return list;
}

/* An ancestor's list is not freed, because another thread may be reading it. */
static const struct open_files *own_files(void)
{
    static struct open_files *_Atomic latest;
    struct open_files *known = latest, *listed;
    pid_t pid = guest_fork_pid();

    if (known != NULL && known->pid == pid) {
        return known;
    }
    listed = list_files(pid);
    if (listed == NULL ||
        atomic_compare_exchange_strong(&latest, &known, listed)) {
        return listed;
    }
    free(listed);
    return known;
}

/* Returns false if the file at `path` is not in the list. */
static bool lock_listed(const struct open_files *list, const char *path,
                        off_t start, off_t len)
{
    struct flock lock = {.l_type = F_RDLCK,
                         .l_whence = SEEK_SET,
                         .l_start = start,
                         .l_len = len};
    struct stat file, st;
    bool listed = false;

    if (stat(path, &file) != 0) {
        return false;
    }
    for (size_t i = 0; i < list->count; i++) {
        int fd = list->files[i].fd;

        if (list->files[i].inode == file.st_ino && fstat(fd, &st) == 0 &&
            st.st_dev == file.st_dev && st.st_ino == file.st_ino) {
            listed = true;
            if (fcntl(fd, F_SETLK, &lock) == 0) {
                break;
            }
        }
    }
    return listed;
}

void guest_inherit_locks(const char *path)
{
    const struct open_files *list = own_files();
    char shm[PATH_MAX + 8];

    sidecar_path(shm, sizeof shm, path, SIDECAR_SHM);
    if (list != NULL && lock_listed(list, shm, SHM_IN_USE, 1)) {
        (void)lock_listed(list, path, SHARED_FIRST, SHARED_SIZE);
    }
}
