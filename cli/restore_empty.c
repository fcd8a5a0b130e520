/* Keeps programs from reading the target of an import as an empty database.
 *
 * SQLite takes a file of no bytes for a database without tables. A file that
 * the command creates is therefore locked until its first commit.
 *
 * A staged import needs a first page on all nodes long before it has content.
 * That page is a *stub*: it has no tables and a schema format that SQLite does
 * not know, so statements fail with "unsupported file format". The import
 * replaces the stub. If the command or its node dies, the stub stays until the
 * next import, so that no program starts with an empty database. */
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/inode.h"
#include "base/path.h"
#include "cli/restore.h"
#include "cli/scratch.h"
#include "import/check_file.h"
#include "vfs/file/db_handle.h"
#include "vfs/shared/db_header.h"

#define SCHEMA_FORMAT_AT 44
#define USER_VERSION_AT 60
#define APPLICATION_ID_AT 68
#define STUB_FORMAT 255u
#define STUB_ID 0x73747562 /* "stub" */
#define TABLE_LEAF 13

/* ---- the lock ------------------------------------------------------------ */

static int locked = -1; /* It has an exclusive lock on the created file. */

static bool lock_all(int fd, short type)
{
    struct flock all = {
        .l_type = type, .l_start = DB_LOCKS_AT, .l_len = DB_LOCKS_BYTES};

    return fcntl(fd, F_OFD_SETLK, &all) == 0;
}

static void replace_fcntl(sqlite3_syscall_ptr with)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    (void)vfs->xSetSystemCall(vfs, "fcntl", with);
}

/* The lock stands in for those of this process's connection, until that gives
 * up its exclusive lock on a file with content. */
static int fcntl_under_lock(int fd, int command, ...)
{
    struct stat st, ours;
    struct flock *lock;
    va_list args;

    va_start(args, command);
    lock = va_arg(args, struct flock *);
    va_end(args);
    if (command == F_SETLK && fstat(fd, &st) == 0 &&
        fstat(locked, &ours) == 0 && inode_equal(&st, &ours)) {
        if (st.st_size == 0 || lock->l_type == F_WRLCK) {
            return 0;
        }
        (void)lock_all(locked, F_UNLCK);
        replace_fcntl(NULL);
    }
    return fcntl(fd, command, lock);
}

int restore_create_locked(const char *path)
{
    char directory[PATH_MAX];

    locked = open(path_directory(path, directory),
                  O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (lock_all(locked, F_WRLCK) &&
        linkat(AT_FDCWD, path_of_fd(locked).text, AT_FDCWD, path,
               AT_SYMLINK_FOLLOW) == 0) {
        replace_fcntl((sqlite3_syscall_ptr)fcntl_under_lock);
        return fcntl(locked, F_DUPFD_CLOEXEC, 0);
    }
    restore_unlock_created();
    return open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

void restore_unlock_created(void)
{
    if (locked >= 0) {
        replace_fcntl(NULL);
        close(locked);
        locked = -1;
    }
}

/* ---- the stub ------------------------------------------------------------ */

/* An encrypted database can cause the same error as a stub. */
int64_t restore_count_objects(sqlite3 *db)
{
    int64_t objects = query_number(db, "SELECT count(*) FROM sqlite_master");

    return objects < 0 && query_number(db, "PRAGMA application_id") == STUB_ID
               ? 0
               : objects;
}

/* SQLite answers PRAGMA user_version without reading the schema. */
static void copy_user_version(const char *file, uint8_t *header)
{
    int fd = open(file, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

    (void)!pread(fd, header + USER_VERSION_AT, 4, USER_VERSION_AT);
    close(fd);
}

bool restore_write_blank(struct restore *r, bool is_stub, char file[PATH_MAX])
{
    static const uint8_t fixed[] = {1, 1, 0, 64, 32, 32};
    uint8_t start[DB_HEADER_BYTES + 8] = "SQLite format 3";
    uint32_t size = r->content.page_size;
    int fd = scratch_create(r->marker, file), error = fd < 0 ? -fd : 0;

    start[16] = (uint8_t)(size >> 8);
    start[17] = (uint8_t)(size >> 16);
    memcpy(start + 18, fixed, sizeof fixed);
    put_be32(start + DB_PAGES_AT, 1);
    if (is_stub) {
        put_be32(start + SCHEMA_FORMAT_AT, STUB_FORMAT);
        put_be32(start + APPLICATION_ID_AT, STUB_ID);
        copy_user_version(r->file, start);
    }
    start[DB_HEADER_BYTES] = TABLE_LEAF;
    start[DB_HEADER_BYTES + 5] = (uint8_t)(size >> 8); /* No cell is in use. */
    if (fd >= 0) {
        if (write(fd, start, sizeof start) != sizeof start ||
            ftruncate(fd, size) != 0) {
            error = errno;
        }
        close(fd);
    }
    return error == 0 ||
           restore_fail(r, "cannot write a file beside %s: %s. Check the disk",
                        r->path, strerror(error));
}
