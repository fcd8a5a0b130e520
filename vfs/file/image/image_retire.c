/* Makes connections fail whose database in rollback mode has been replaced.
 *
 * An idle connection in rollback mode has no lock and no WAL index, so the node
 * can neither see it nor retire it as retired_index.h does. It keeps the old
 * file open, but SQLite opens the -wal by name. The connection would therefore
 * combine its old schema and pages with the new database's WAL.
 *
 * The node has saved the old file under another name. It now gives that name to
 * a copy, frees the blocks of the old file, and keeps the old file locked. Old
 * connections get SQLITE_BUSY while the lock lasts, and find zeros afterwards.
 * A mapping holds the lock, so that it takes no descriptor. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/own_mark.h"
#include "base/paced_sync.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/image/image_internal.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/db_header.h"

/* Beyond this number, the oldest file is unlocked. */
#define LOCKED_FILES_MAX 1024u
#define READER_TRIES 100
#define READER_WAIT_US 2000

static bool lock_bytes(int fd, off_t len)
{
    struct flock lock = {
        .l_type = F_WRLCK, .l_start = DB_LOCKS_AT, .l_len = len};

    return fcntl(fd, F_OFD_SETLK, &lock) == 0;
}

/* The first byte keeps new transactions out while the open ones end. */
static bool lock_exclusive(int fd)
{
    for (int i = 0; i < READER_TRIES; i++) {
        if (lock_bytes(fd, 1) && lock_bytes(fd, DB_LOCKS_BYTES)) {
            return true;
        }
        usleep(READER_WAIT_US);
    }
    return false;
}

static bool is_in_rollback_mode(int fd)
{
    uint8_t header[DB_HEADER_BYTES];

    return image_read(fd, header, sizeof header, 0) == 0 &&
           db_header_is_plain(header) && !db_header_is_wal(header);
}

static int copy_content(int from, int to, const struct stat *st)
{
    const struct timespec times[] = {st->st_atim, st->st_mtim};

    return file_copy(from, to) != 0 || futimens(to, times) != 0
               ? -errno
               : file_sync_paced(to);
}

/* The copy gets its name only when it is complete. */
static int replace_with_copy(const char *path, const char *saved, int fd,
                             const struct stat *st)
{
    char temp[PATH_MAX + sizeof SAVING_SUFFIX];
    int copy, rv = image_room(path, (uint64_t)st->st_size);

    if (rv != 0) {
        return rv;
    }
    snprintf(temp, sizeof temp, "%s" SAVING_SUFFIX, path);
    unlink(temp);
    copy = open(temp, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (copy < 0) {
        return -errno;
    }
    own_mark_set(temp);
    rv = image_take_owner(copy, saved, NULL);
    rv = rv == 0 ? copy_content(fd, copy, st) : rv;
    close(copy);
    if (rv == 0 && rename(temp, saved) != 0) {
        rv = -errno;
    }
    unlink(temp);
    return rv == 0 ? image_sync_folder(saved) : rv;
}

void image_keep_locked(int fd)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static void *mappings[LOCKED_FILES_MAX];
    static unsigned next;
    void *mapping = mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);

    if (mapping == MAP_FAILED) {
        return;
    }
    pthread_mutex_lock(&mutex);
    if (mappings[next] != NULL) {
        munmap(mappings[next], 1);
    }
    mappings[next] = mapping;
    next = (next + 1) % LOCKED_FILES_MAX;
    pthread_mutex_unlock(&mutex);
}

void image_retire(const char *path, const char *saved)
{
    int fd = saved[0] == '\0' ? -1 : unlocked_file_open(saved, O_RDWR);
    struct stat st;

    if (fd < 0) {
        return;
    }
    /* A file that has another name is still somebody's database. */
    if (is_in_rollback_mode(fd) && lock_exclusive(fd) && fstat(fd, &st) == 0 &&
        st.st_nlink == 1 && replace_with_copy(path, saved, fd, &st) == 0 &&
        fstat(fd, &st) == 0 && st.st_nlink == 0) {
        (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0,
                        st.st_size);
        image_keep_locked(fd);
    }
    close(fd);
}
