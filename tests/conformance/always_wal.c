/* A preloaded library for the control runs: plain SQLite, always in WAL mode.
 *
 * "PRAGMA journal_mode=WAL" after each open would not do: it fixes the page
 * size and encoding before a test can choose them, and it misses attached
 * databases. This library instead marks the header of each database as WAL when
 * SQLite writes it, and ignores requests for another journal mode. */
#include <pthread.h>
#include <sqlite3.h>
#include <string.h>

/* The tests also start programs that have no SQLite. */
#pragma weak sqlite3_mprintf
#pragma weak sqlite3_shutdown
#pragma weak sqlite3_vfs_find

enum { VERSIONS_OFFSET = 18, COUNTER_OFFSET = 24, COUNTER_READ_BYTES = 16 };

static const unsigned char wal_versions[] = {2, 2};
static sqlite3_vfs unix_vfs;
static const sqlite3_io_methods *unix_methods;
static sqlite3_io_methods wal_methods;

static int write_page(sqlite3_file *file, const void *bytes, int len,
                      sqlite3_int64 offset)
{
    int rc = unix_methods->xWrite(file, bytes, len, offset);

    if (rc != SQLITE_OK || offset != 0) {
        return rc;
    }
    return unix_methods->xWrite(file, wal_versions, sizeof wal_versions,
                                VERSIONS_OFFSET);
}

/* A connection in rollback mode validates its cache with the change counter.
 * A different value makes it read the header again and open the WAL. */
static int read_page(sqlite3_file *file, void *bytes, int len,
                     sqlite3_int64 offset)
{
    int rc = unix_methods->xRead(file, bytes, len, offset);

    if (rc == SQLITE_OK && offset == COUNTER_OFFSET &&
        len == COUNTER_READ_BYTES) {
        memset(bytes, 0xfe, COUNTER_READ_BYTES);
    }
    return rc;
}

static int file_control(sqlite3_file *file, int operation, void *argument)
{
    char **pragma = argument;

    if (operation == SQLITE_FCNTL_PRAGMA &&
        strcasecmp(pragma[1], "journal_mode") == 0 &&
        (pragma[2] == NULL || strcasecmp(pragma[2], "wal") != 0)) {
        pragma[0] = sqlite3_mprintf("wal");
        return SQLITE_OK;
    }
    return unix_methods->xFileControl(file, operation, argument);
}

static int open_file(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                     int flags, int *out_flags)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    int rc = unix_vfs.xOpen(vfs, name, file, flags, out_flags);

    if (rc != SQLITE_OK || name == NULL || (flags & SQLITE_OPEN_MAIN_DB) == 0) {
        return rc;
    }
    pthread_mutex_lock(&mutex);
    if (unix_methods == NULL) {
        unix_methods = file->pMethods;
        wal_methods = *unix_methods;
        wal_methods.xRead = read_page;
        wal_methods.xWrite = write_page;
        wal_methods.xFileControl = file_control;
    }
    pthread_mutex_unlock(&mutex);
    file->pMethods = &wal_methods;
    return SQLITE_OK;
}

__attribute__((constructor)) static void install(void)
{
    sqlite3_vfs *vfs;

    if (sqlite3_vfs_find == NULL) {
        return;
    }
    vfs = sqlite3_vfs_find("unix");
    unix_vfs = *vfs;
    vfs->xOpen = open_file;
    sqlite3_shutdown(); /* The program can still call sqlite3_config(). */
}
