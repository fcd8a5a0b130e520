#include "node/copy/found_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/listing.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "base/timestamp.h"
#include "import/check_file.h"
#include "node/core/job.h"
#include "replication/database.h"
#include "vfs/file/locked_files.h"
#include "vfs/file/stamp.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/wal_format.h"
#include "wire/page.h"

/* A copy counts as abandoned after this long without a write. */
#define ABANDONED_S 60
/* This limit applies if the node cannot tell whether the file is open. */
#define QUIET_S 2
/* A copier gets this long to begin its next file. */
#define NEXT_FILE_MS 200
/* Reading a larger directory for each new file would stall the event loop. */
#define DIRECTORY_BYTES_MAX 65536
/* Some file systems do not report the size of a directory in bytes. */
#define ENTRIES_MAX 4096u
/* A check that reads no more shows no progress, and a stop waits for it. */
#define SHORT_CHECK_BYTES (16u << 20)

static int64_t size_of(const char *path, const char *suffix)
{
    char name[PATH_MAX + 16];
    struct stat st;

    return stat(sidecar_path(name, sizeof name, path, suffix), &st) == 0
               ? st.st_size
               : 0;
}

static bool read_header(const char *path, uint8_t head[DB_HEADER_BYTES])
{
    return unlocked_file_read(path, head, DB_HEADER_BYTES) == DB_HEADER_BYTES &&
           db_header_has_magic(head) && db_header_page_size(head) != 0;
}

/* A crash during a checkpoint leaves a file that is shorter than it says. */
static bool has_all_pages(const char *path, const uint8_t *head)
{
    int64_t page_size = db_header_page_size(head);
    int64_t frames =
        size_of(path, SIDECAR_WAL) / (WAL_FRAME_HEADER_BYTES + page_size);

    return size_of(path, "") / page_size + frames >= db_header_pages(head);
}

bool found_file_is_long_enough(const char *path)
{
    uint8_t head[DB_HEADER_BYTES];

    return read_header(path, head) && has_all_pages(path, head);
}

enum writer { WRITER_NONE, WRITER_OPEN, WRITER_UNKNOWN };

/* Linux refuses a read lease with EAGAIN while the file is open for writing,
 * but only the file's owner may ask. An open during the lease sends a signal,
 * and SIGWINCH is ignored by default. *st is valid unless there is no writer.
 */
static enum writer find_writer(const char *path, const char *suffix,
                               struct stat *st)
{
    char name[2 * PATH_MAX + 16];
    int fd = open(sidecar_path(name, sizeof name, path, suffix),
                  O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    enum writer writer = WRITER_NONE;

    if (fd < 0) {
        return writer;
    }
    if (fstat(fd, st) == 0 && (fcntl(fd, F_SETSIG, SIGWINCH) != 0 ||
                               fcntl(fd, F_SETLEASE, F_RDLCK) != 0)) {
        writer = errno == EAGAIN ? WRITER_OPEN : WRITER_UNKNOWN;
    }
    close(fd);
    return writer;
}

static bool is_being_written(const char *path, const char *suffix)
{
    struct stat st;
    enum writer writer = find_writer(path, suffix, &st);

    return writer != WRITER_NONE &&
           llabs(time(NULL) - st.st_ctime) <=
               (writer == WRITER_OPEN ? ABANDONED_S : QUIET_S);
}

/* An idle SQLite connection has the main file open too, and holds no lock in
 * rollback mode or before its first read. This check therefore only spares a
 * copier; found_file_admit() protects the cluster. */
static bool main_file_is_being_written(const char *path, const uint8_t *head)
{
    struct stat st;

    return db_header_is_wal(head) &&
           find_writer(path, "", &st) == WRITER_OPEN &&
           llabs(time(NULL) - st.st_mtime) <= QUIET_S;
}

/* rsync receives a file as .NAME.XXXXXX, and then renames it. */
static bool is_temporary_sidecar(const char *entry, const char *file)
{
    static const char *const infixes[] = {SIDECAR_WAL ".", SIDECAR_SHM ".",
                                          SIDECAR_JOURNAL ".", NULL};

    return entry[0] == '.' && starts_with(entry + 1, file) &&
           starts_with_any(entry + 1 + strlen(file), infixes);
}

/* The file also counts while it is closed, because its rename is imminent. */
static bool has_temporary_sidecar(const char *path)
{
    char directory[PATH_MAX];
    unsigned left = ENTRIES_MAX;
    struct stat st;

    if (stat(path_directory(path, directory), &st) != 0 ||
        st.st_size > DIRECTORY_BYTES_MAX) {
        return false;
    }
    for_each_entry (e, directory, NULL) {
        if (is_temporary_sidecar(e.name, path_name(path)) &&
            (fstatat(e.fd, e.name, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
             llabs(time(NULL) - st.st_ctime) <= ABANDONED_S)) {
            return true;
        }
        if (--left == 0) {
            break;
        }
    }
    return false;
}

static bool is_locked_by_sqlite(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = WAL_LOCK_BYTE};
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool locked;

    if (fd < 0) {
        return false;
    }
    locked = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    close(fd);
    return locked;
}

/* A write sets both times, so a busy database is not delayed indefinitely. */
bool found_file_may_get_sidecars(const char *path)
{
    struct timespec now;
    struct stat st;

    return stat(path, &st) == 0 && !timestamp_equal(&st.st_ctim, &st.st_mtim) &&
           clock_gettime(CLOCK_REALTIME, &now) == 0 &&
           llabs((now.tv_sec - st.st_ctim.tv_sec) * 1000 +
                 (now.tv_nsec - st.st_ctim.tv_nsec) / 1000000) < NEXT_FILE_MS;
}

bool found_file_is_complete(const char *path)
{
    uint8_t head[DB_HEADER_BYTES];

    if (!read_header(path, head) || !has_all_pages(path, head)) {
        return false;
    }
    return is_locked_by_sqlite(path) ||
           !(main_file_is_being_written(path, head) ||
             is_being_written(path, SIDECAR_WAL) ||
             is_being_written(path, SIDECAR_SHM) ||
             is_being_written(path, SIDECAR_JOURNAL) ||
             has_temporary_sidecar(path));
}

/* A follower writes its marker before it installs any content. A larger file of
 * that name may be a database, whose locks a close would drop. */
static int check_marker(const char *path, const char *marker, char *why,
                        size_t size)
{
    char text[sizeof FOLLOWER_MARKER_PREFIX] = "";
    struct stat st;
    int rv = probe_stat(marker, &st);

    if (rv == 0 && S_ISREG(st.st_mode) && st.st_size > 0 &&
        st.st_size < WAL_PAGE_SIZE_MIN) {
        rv = (int)file_read_text(marker, text, sizeof text);
    }
    if (strcmp(text, FOLLOWER_MARKER_PREFIX) == 0) {
        snprintf(why, size,
                 "%s is the copy of a follower, so the node leaves it alone. "
                 "Give the follower a path that no node uses. To replicate the "
                 "file instead, stop the follower and delete %s",
                 path, marker);
    } else if (rv < 0 && rv != ERR_NOT_FOUND && rv != -ENOENT &&
               rv != -ENAMETOOLONG) {
        snprintf(why, size,
                 "cannot read %s: %s. It may mark the copy of a follower. Let "
                 "the node's user read it, or move it away",
                 marker, err_str(rv));
    } else {
        return 0;
    }
    return ERR_MISMATCH;
}

int found_file_check_follower(const char *path, char *why, size_t size)
{
    char marker[PATH_MAX + 16];
    int root = (int)managed_claim_find(path);
    int rv = check_marker(
        path, sidecar_path(marker, sizeof marker, path, FOLLOWER_MARKER_SUFFIX),
        why, size);

    snprintf(marker, sizeof marker, "%.*s" FOLLOWER_DIRECTORY_MARKER, root,
             path);
    return rv != 0 || root == 0 ? rv : check_marker(path, marker, why, size);
}

struct validation {
    const struct job *job;
    struct checksum *read;
    uint32_t page_size, pages;
    uint64_t reads;
    bool is_interrupted;
};

/* A hash that cannot be stored stays 0, and the scan then reads its page. */
static bool on_read(void *arg, const uint8_t *bytes, size_t len,
                    uint64_t offset)
{
    struct validation *v = arg;
    uint32_t number = (uint32_t)(offset / v->page_size) + 1;
    struct db_scan *scan = &v->job->db->scan;

    if (len == v->page_size && offset % len == 0) {
        (void)checksum_set(v->read, number,
                           page_hash(number, bytes, v->page_size));
    }
    if (++v->reads > SHORT_CHECK_BYTES / v->page_size) {
        /* SQLite reads most pages twice. */
        scan->done = (uint32_t)MIN(v->reads / 2, v->pages - 1);
        scan->pages = v->pages;
        v->is_interrupted = v->job->node->stopping;
    }
    return !v->is_interrupted;
}

int found_file_admit(const struct job *job, const struct apply *a,
                     struct checksum *read, char *why, size_t size)
{
    struct validation v = {.job = job,
                           .read = read,
                           .page_size = apply_page_size(a),
                           .pages = apply_pages(a)};
    int rv = check_structure_at(job->db->path, on_read, &v, why, size);

    if (v.is_interrupted) {
        return -ECANCELED;
    }
    if (stamp_compare(a) != FOREIGN_NONE || rv == ERR_BUSY) {
        return ERR_BUSY;
    }
    return rv == 0 ? 0 : ERR_MISMATCH;
}
