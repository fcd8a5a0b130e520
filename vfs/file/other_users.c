#include "vfs/file/other_users.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "vfs/file/apply_internal.h"

/* Every connection to a database in WAL mode holds a shared lock here. */
#define SHARED_BYTE 0x40000002
/* The lock slots of the -shm file begin at this byte. */
#define SHM_LOCKS_AT 120u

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

/* Returns the lowest read mark among the locked bytes. The holder of slot 0
 * reads the database file alone, and so prevents any checkpoint. */
static uint32_t oldest_mark(const struct apply *a, uint64_t first,
                            uint64_t last)
{
    uint32_t oldest = READ_MARK_UNUSED;

    for (unsigned i = 0; i < READ_SLOTS; i++) {
        uint64_t byte = SHM_LOCKS_AT + SLOT_READ0 + i;
        uint32_t mark = wal_index_info(&a->index)->read_mark[i];

        if (first <= byte && byte <= last && mark < oldest) {
            oldest = mark;
        }
    }
    return oldest;
}

uint32_t other_users_oldest_reader(const struct apply *a)
{
    FILE *locks = fopen("/proc/locks", "re");
    uint32_t oldest = READ_MARK_UNUSED, reader = 0;
    char line[256];

    if (locks == NULL) {
        return 0;
    }
    /* Some file systems report another device here than in stat(). */
    while (fgets(line, sizeof line, locks) != NULL) {
        uint64_t inode, first, last;
        int pid;

        if (sscanf(line,
                   "%*u: POSIX ADVISORY READ %d %*x:%*x:%" SCNu64 " %" SCNu64
                   " %" SCNu64,
                   &pid, &inode, &first, &last) == 4 &&
            inode == a->identity[IDENTITY_SHM].inode && pid > 0 &&
            pid != getpid() && oldest_mark(a, first, last) < oldest) {
            oldest = oldest_mark(a, first, last);
            reader = (uint32_t)pid;
        }
    }
    fclose(locks);
    return reader;
}
