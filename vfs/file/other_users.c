#include "vfs/file/other_users.h"

#include <fcntl.h>
#include <limits.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/sidecar.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/locked_files.h"

bool other_users_connected(const struct apply *a)
{
    return db_handle_has_others(a->files.db);
}

uint32_t other_users_first_connected(const struct apply *a)
{
    return db_handle_holder(a->files.db);
}

bool other_users_writing(const struct apply *a)
{
    return db_handle_shm_has_others(a->files.db, SLOT_WRITE);
}

bool other_users_need_recovery(const struct apply *a)
{
    struct wal_index_header h;

    return other_users_connected(a) &&
           wal_index_read(&a->index, &h) == ERR_CORRUPT;
}

/* The mark of slot 0 is always 0. Its holder reads the database file alone, and
 * so prevents any checkpoint. */
uint32_t other_users_oldest_reader(struct apply *a)
{
    uint32_t oldest = READ_MARK_UNUSED, reader = 0;

    for (int i = 0; i < READ_SLOTS; i++) {
        uint32_t mark = wal_index_info(&a->index)->read_mark[i];
        uint32_t pid = mark < oldest
                           ? db_handle_shm_holder(a->files.db, SLOT_READ0 + i)
                           : 0;

        if (pid != 0) {
            oldest = mark;
            reader = pid;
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

    close_if_open(fd);
    return held ? (uint32_t)lock.l_pid : 0;
}

uint32_t other_users_lock_holder(const char *path)
{
    char shm[PATH_MAX + 8];
    uint32_t writer;

    if (locked_file_is(path)) {
        return 0;
    }
    sidecar_path(shm, sizeof shm, path, SIDECAR_SHM);
    writer = holder_of(shm, SHM_LOCKS_AT + SLOT_WRITE, 1);
    return writer != 0 ? writer : holder_of(path, 0, 0);
}
