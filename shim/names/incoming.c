/* A rename into a managed path imports the main file at once, before mv(1)
 * reaches its -wal or -journal. A database that needs them must therefore stay
 * where it is, and they must stay with it. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "shim/names/internal.h"
#include "shim/syscall/delivered.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"

/* SQLite locks these bytes of a database file. */
#define LOCKS_AT 0x40000000
#define LOCKS_BYTES 512

size_t incoming_sidecar_length(const char *path)
{
    const char *suffix = strrchr(path, '-');

    return suffix != NULL && strcmp(suffix, SIDECAR_JOURNAL) == 0
               ? strlen(suffix)
               : leftovers_sidecar_length(path);
}

/* SQLite ignores a -wal or -journal that starts with a zero byte. */
static bool may_have_pages(const char *path, const char *suffix)
{
    char log[PATH_MAX], first = 0;
    ssize_t len = file_read_start(sidecar_path(log, sizeof log, path, suffix),
                                  O_NONBLOCK, &first, 1);

    return len < 0 ? len != -ENOENT && len != -ENAMETOOLONG : first != 0;
}

static bool has_log(const char *database)
{
    return may_have_pages(database, SIDECAR_WAL) ||
           may_have_pages(database, SIDECAR_JOURNAL);
}

/* Returns true if a connection could commit under the old name. In WAL mode,
 * each connection can, and holds a read lock. In the other modes, SQLite
 * notices the rename when it begins to write. */
static bool has_writer(const char *database)
{
    struct flock lock = {.l_start = LOCKS_AT, .l_len = LOCKS_BYTES};
    uint8_t header[DB_HEADER_BYTES];
    struct stat st;
    int fd = lstat(database, &st) == 0 && unlocked_has_pages(&st)
                 ? open(database, O_RDONLY | O_NOFOLLOW | O_CLOEXEC)
                 : -1;
    bool has = false;

    if (fd < 0) {
        return false;
    }
    if (read(fd, header, sizeof header) == (ssize_t)sizeof header &&
        db_header_is_plain(header)) {
        lock.l_type = db_header_is_wal(header) ? F_WRLCK : F_RDLCK;
        has = fcntl(fd, F_OFD_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
    }
    /* Closing any descriptor would release this process's own locks. */
    if (!has || lock.l_pid != getpid()) {
        close(fd);
    }
    return has;
}

/* A copy of -db-dir that consists of hard links shares the claim file. */
bool incoming_is_claimed(const char *database)
{
    int top = (int)managed_claim_find(database);
    char claim[PATH_MAX + sizeof CLAIM_FILE];
    struct stat st;

    snprintf(claim, sizeof claim, "%.*s" CLAIM_FILE, top, database);
    return top > 0 && (lstat(claim, &st) != 0 || st.st_nlink == 1 ||
                       anchored_is_claim(claim));
}

static bool is_managed(const char *database)
{
    return incoming_is_claimed(database) || local_has_node(database);
}

/* `source` and `target` are the databases that `from` and `to` belong to. */
static const char *find_obstacle(const char *from, const char *to,
                                 const char *source, const char *target)
{
    const char *suffix = to + strlen(target);

    if (!is_managed(target)) {
        return NULL;
    }
    if (!is_managed(source)) {
        if (has_writer(source)) {
            return "the database is in use. Close its connections first";
        }
        if (has_log(source) && unlocked_is_sqlite(source)) {
            return "a part of the database is in its -wal or -journal. Use "
                   "marmot import or marmot restore";
        }
    }
    if (strcmp(suffix, SIDECAR_JOURNAL) == 0 && !local_has_node(source) &&
        unlocked_is_hosted(target) && may_have_pages(from, "")) {
        return "the database was imported without this journal, and may be "
               "corrupt. Run marmot restore with the original file";
    }
    /* A saved copy is never imported, so its log may arrive first. */
    if (suffix[0] == '\0' && !saved_file_matches(path_name(to)) &&
        !local_has_node(source) && !local_has_node(to) &&
        (!is_managed(source) || access(to, F_OK) != 0) && has_log(to) &&
        unlocked_is_sqlite(from)) {
        return "the target has a -wal or -journal, which would be lost. Put "
               "it beside its database, and use marmot import";
    }
    return NULL;
}

static char *database_of(const char *path)
{
    return strndup(path, strlen(path) - incoming_sidecar_length(path));
}

static bool is_beside_database(const char *log)
{
    char *database = database_of(log);
    bool is = database == NULL ||
              (strcmp(database, log) != 0 && access(database, F_OK) == 0);

    free(database);
    return is;
}

char *incoming_completed_database(const char *from, const char *to)
{
    const char *suffix = to + strlen(to) - incoming_sidecar_length(to);
    char *database =
        strcmp(suffix, SIDECAR_WAL) == 0 || strcmp(suffix, SIDECAR_JOURNAL) == 0
            ? database_of(to)
            : NULL;

    if (database != NULL && delivered_is_unchanged(database, DELIVERY_RENAME) &&
        !is_beside_database(from) && local_is_database(database) &&
        may_have_pages(from, "")) {
        return database;
    }
    free(database);
    return NULL;
}

int incoming_check(const char *from, const char *to, unsigned flags)
{
    char *source = database_of(from), *target = database_of(to);
    int rv = source != NULL && target != NULL ? 0 : -ENOMEM;
    const char *why = rv == 0 ? find_obstacle(from, to, source, target) : NULL;

    free(source);
    free(target);
    if (why == NULL) {
        return rv;
    }
    rv = local_check_rename(from, to, flags);
    if (rv != 0) {
        return rv;
    }
    guest_log(SQLITE_IOERR, "cannot rename %s to %s: %s", from, to, why);
    return -EBUSY;
}
