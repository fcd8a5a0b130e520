/* Each event is one line of JSON, which ends with its txid, its index in the
 * transaction and the transaction's number of events. The files therefore need
 * no index: a binary search finds a txid, and a scan from the end finds the
 * last complete transaction. Each line also names its history, which identifies
 * the database and the cluster to which the txids belong.
 *
 * Appended events pass through three states: buffered in `out`, written but
 * `pending`, and synced. Only a sync advances `last`. After a failure, the file
 * is truncated to its synced size.
 *
 * A new file begins when the newest has reached 64 MiB or a quarter of the size
 * limit, and only if nothing is unsynced, so no transaction spans two files.
 * After a sync, the oldest files are deleted until the log fits the limit, but
 * the newest file always stays. */
#include "node/changes/event_log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/listing.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "base/untimed_stat.h"
#include "node/changes/changes.h"

#define ENDED_FILE "ended"
#define ASIDE_MAX 1000u
#define FLUSH_BYTES (1u << 20)
#define LINE_BYTES_MAX (1ull << 30)

static int path_of(const struct event_log *l, uint64_t first,
                   char path[PATH_MAX])
{
    int n = snprintf(path, PATH_MAX, "%s/" EVENT_LOG_NAME, l->dir, first);

    return n > 0 && n < PATH_MAX ? 0 : -ENAMETOOLONG;
}

/* ---- existing files ------------------------------------------------------ */

uint64_t event_log_file(const char *name)
{
    uint64_t first = 0;
    int end = 0;

    return sscanf(name, "%20" SCNu64 ".jsonl%n", &first, &end) == 1 &&
                   end == 26 && name[end] == '\0'
               ? first
               : 0;
}

/* Returns the txid of the line that contains offset `at`, and sets *next to the
 * offset of the next line. */
static uint64_t txid_at(const char *bytes, size_t len, size_t at, size_t *next)
{
    const char *end = memchr(bytes + at, '\n', len - at);
    const char *before = memrchr(bytes, '\n', at);
    size_t start = before == NULL ? 0 : (size_t)(before - bytes) + 1;
    struct rows_place place;

    if (end == NULL) {
        *next = len;
        return UINT64_MAX;
    }
    *next = (size_t)(end - bytes) + 1;
    return rows_json_place(bytes + start, (size_t)(end - bytes) - start,
                           &place) == 0
               ? place.txid
               : 0;
}

size_t event_log_find(const char *bytes, size_t len, uint64_t after)
{
    /* The lines before `low` have txids of at most `after`. */
    size_t low = 0, high = len;

    while (low < high) {
        size_t middle = low + (high - low) / 2, next;
        if (txid_at(bytes, len, middle, &next) <= after) {
            low = next;
        } else {
            high = middle;
        }
    }
    return low;
}

struct found {
    uint64_t oldest, newest, bytes;
    unsigned n;
};

static int scan_directory(const struct event_log *l, struct found *f)
{
    int rv = 0;

    *f = (struct found){.oldest = UINT64_MAX};
    for_each_entry (e, l->dir, &rv) {
        uint64_t first = event_log_file(e.name);
        struct stat st;
        if (first == 0 || fstatat(e.fd, e.name, &st, 0) != 0) {
            rv = first == 0 || errno == ENOENT ? rv : -errno;
            continue;
        }
        f->oldest = first < f->oldest ? first : f->oldest;
        f->newest = first > f->newest ? first : f->newest;
        f->bytes += (uint64_t)st.st_size;
        f->n++;
    }
    return rv;
}

/* Only the last event of a transaction has row + 1 == rows. */
size_t event_log_complete(const char *bytes, size_t len,
                          struct rows_place *place)
{
    while (len > 0) {
        const char *end = memrchr(bytes, '\n', len), *before;
        struct rows_place found;
        size_t start;
        if (end == NULL) {
            return 0;
        }
        len = (size_t)(end - bytes);
        before = memrchr(bytes, '\n', len);
        start = before == NULL ? 0 : (size_t)(before - bytes) + 1;
        if (rows_json_place(bytes + start, len - start, &found) == 0 &&
            found.row + 1 == found.rows) {
            *place = found;
            return len + 1;
        }
        len = start;
    }
    return 0;
}

/* Opens the file, truncates an incomplete transaction, and sets *end to the
 * position of the last event. */
static int open_newest(struct event_log *l, uint64_t first,
                       struct rows_place *end)
{
    char path[PATH_MAX];
    struct stat st = {0};
    int rv = path_of(l, first, path);
    int fd = rv != 0 ? -1 : open(path, O_RDWR | O_APPEND | O_CLOEXEC);
    void *bytes = NULL;
    size_t complete = 0;

    if (fd < 0 || fstat(fd, &st) != 0) {
        rv = rv != 0 ? rv : -errno;
    } else if (st.st_size > 0) {
        bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_SHARED, fd, 0);
        rv = bytes == MAP_FAILED ? -errno : 0;
    }
    if (rv == 0 && bytes != NULL) {
        complete = event_log_complete(bytes, (size_t)st.st_size, end);
        munmap(bytes, (size_t)st.st_size);
        if (complete < (size_t)st.st_size &&
            ftruncate(fd, (off_t)complete) != 0) {
            rv = -errno;
        }
    }
    if (rv != 0) {
        close_if_open(fd);
        return rv;
    }
    l->fd = fd;
    l->inode = st.st_ino;
    l->first = first;
    l->size = complete;
    return 0;
}

static void close_file(struct event_log *l)
{
    if (l->fd >= 0) {
        close(l->fd);
        l->fd = -1;
    }
}

/* Opens the newest file with a complete transaction, and deletes newer
 * files. */
static int find_end(struct event_log *l, struct rows_place *end)
{
    struct found f;
    int rv;

    while ((rv = scan_directory(l, &f)) == 0 && f.n > 0) {
        char path[PATH_MAX];
        rv = open_newest(l, f.newest, end);
        if (rv != 0 || l->size > 0) {
            break;
        }
        close_file(l);
        rv = path_of(l, f.newest, path);
        if (rv != 0 || unlink(path) != 0) {
            return rv != 0 ? rv : -errno;
        }
    }
    return rv;
}

int event_log_save(const char *dir, const char *base, const char *history)
{
    char aside[PATH_MAX];
    int n = 0, rv = EEXIST;

    for (unsigned i = 1; i < ASIDE_MAX && (rv == EEXIST || rv == ENOTEMPTY);
         i++) {
        n = snprintf(aside, sizeof aside, "%s.%s.%u", base, history, i);
        if (n <= 0 || n >= (int)sizeof aside) {
            return -ENAMETOOLONG;
        }
        rv = rename(dir, aside) == 0 ? 0 : errno;
    }
    if (rv == 0 && (size_t)n + sizeof "/" ENDED_FILE <= sizeof aside) {
        memcpy(aside + n, "/" ENDED_FILE, sizeof "/" ENDED_FILE);
        (void)file_make_private(aside, true);
    }
    return -rv;
}

/* The marker goes last, so that an interrupted removal is repeated. */
bool changes_expire(int parent, const char *name, time_t before)
{
    char marker[NAME_MAX + sizeof "/" ENDED_FILE];
    struct stat st;
    int fd, error = 0;

    snprintf(marker, sizeof marker, "%s/" ENDED_FILE, name);
    if (fstatat(parent, marker, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
        st.st_mtime >= before ||
        (fd = openat(parent, name, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)) < 0) {
        return false;
    }
    for_each_entry_of (e, fd, &error) {
        if (strcmp(e.name, ENDED_FILE) != 0) {
            (void)unlinkat(fd, e.name, 0);
        }
    }
    return error == 0 && unlinkat(parent, marker, 0) == 0 &&
           unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

/* Updates `l` from the result of find_end() and the files that remain. */
static int take_end(struct event_log *l, const struct rows_place *end)
{
    struct found f;
    int rv = scan_directory(l, &f);

    if (rv == 0) {
        l->last = end->txid;
        l->bytes = f.bytes;
        l->oldest = f.n == 0 ? 0 : f.oldest;
    }
    return rv;
}

int event_log_open(struct event_log *l, const char *dir, const char *history,
                   uint64_t keep)
{
    struct rows_place end = {0};
    int rv;

    *l = (struct event_log){.fd = -1, .keep = keep};
    if (snprintf(l->dir, sizeof l->dir, "%s", dir) >= (int)sizeof l->dir) {
        return -ENAMETOOLONG;
    }
    snprintf(l->history, sizeof l->history, "%s", history);
    rv = folder_make(dir);
    if (rv == 0) {
        rv = find_end(l, &end);
    }
    if (rv == 0 && end.txid != 0 && strcmp(end.history, history) != 0) {
        /* The txids of another history identify different transactions. */
        close_file(l);
        rv = event_log_save(dir, dir, end.history);
        rv = rv != 0 ? rv : folder_make(dir);
        end.txid = 0;
        l->size = 0;
    }
    if (rv == 0) {
        rv = take_end(l, &end);
    }
    if (rv != 0) {
        close_file(l);
        return rv;
    }
    buf_init(&l->out, LINE_BYTES_MAX);
    return 0;
}

void event_log_close(struct event_log *l)
{
    close_file(l);
    buf_close(&l->out);
}

/* ---- truncating ---------------------------------------------------------- */

static int cut_file(const struct event_log *l, uint64_t first, uint64_t txid)
{
    char path[PATH_MAX];
    int rv = path_of(l, first, path);
    struct stat st;
    void *bytes;
    size_t end;

    if (rv != 0) {
        return rv;
    }
    if (first > txid) {
        return unlink(path) == 0 ? 0 : -errno;
    }
    if (fstat(l->fd, &st) != 0) {
        return -errno;
    }
    bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_SHARED, l->fd, 0);
    if (bytes == MAP_FAILED) {
        return -errno;
    }
    end = event_log_find(bytes, (size_t)st.st_size, txid);
    munmap(bytes, (size_t)st.st_size);
    return ftruncate(l->fd, (off_t)end) == 0 ? 0 : -errno;
}

bool event_log_is_damaged(const struct event_log *l)
{
    char path[PATH_MAX];
    struct stat named;

    if (l->fd < 0 && l->size == 0) {
        return probe_path(l->dir) == ERR_NOT_FOUND;
    }
    if (path_of(l, l->first, path) != 0) {
        return false;
    }
    if (untimed_stat(path, 0, &named) != 0) {
        return probe_error(errno) == ERR_NOT_FOUND;
    }
    return (uint64_t)named.st_size < l->size ||
           (l->fd >= 0 && named.st_ino != l->inode);
}

/* The file is closed while the database is idle, and after a failed abort. */
static int reopen(struct event_log *l)
{
    struct rows_place end;

    if (event_log_is_damaged(l)) {
        return -ESTALE;
    }
    return l->fd < 0 && l->size > 0 ? open_newest(l, l->first, &end) : 0;
}

void event_log_rest(struct event_log *l)
{
    if (l->pending == 0 && l->out.len == 0 && l->size > 0) {
        close_file(l);
        buf_close(&l->out);
    }
}

int event_log_cut(struct event_log *l, uint64_t txid)
{
    int rv = l->last > txid ? reopen(l) : 0;

    while (rv == 0 && l->last > txid) {
        struct rows_place end = {0};
        rv = l->fd < 0 ? -EBADF : cut_file(l, l->first, txid);
        close_file(l);
        l->size = 0;
        if (rv == 0) {
            rv = find_end(l, &end);
        }
        if (rv == 0) {
            rv = take_end(l, &end);
        }
    }
    return rv;
}

/* ---- appending ----------------------------------------------------------- */

static int next_file(struct event_log *l, uint64_t txid)
{
    char path[PATH_MAX];
    struct stat st;
    int rv = path_of(l, txid, path), fd;

    if (rv != 0) {
        return rv;
    }
    fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    rv = fstat(fd, &st) == 0 ? folder_sync_of(path) : -errno;
    if (rv != 0) {
        close(fd);
        return rv;
    }
    close_file(l);
    l->fd = fd;
    l->inode = st.st_ino;
    l->first = txid;
    l->size = 0;
    l->oldest = l->oldest == 0 ? txid : l->oldest;
    return 0;
}

int event_log_begin(struct event_log *l, uint64_t txid)
{
    uint64_t most =
        l->keep / 4 < EVENT_LOG_FILE_BYTES ? l->keep / 4 : EVENT_LOG_FILE_BYTES;
    int rv = reopen(l);

    if (rv != 0) {
        return rv;
    }
    if (l->fd >= 0 && (l->size < most || l->pending > 0 || l->out.len > 0)) {
        return 0;
    }
    return next_file(l, txid);
}

static int write_out(struct event_log *l)
{
    int rv = l->out.err != 0 ? l->out.err
                             : file_write_all(l->fd, l->out.data, l->out.len);

    if (rv == 0) {
        l->pending += l->out.len;
        buf_reset(&l->out);
    }
    return rv;
}

int event_log_flush(struct event_log *l)
{
    return l->out.len < FLUSH_BYTES && l->out.err == 0 ? 0 : write_out(l);
}

/* Deletes the oldest files until the rest fit, but never the current file. */
static void delete_oldest(struct event_log *l)
{
    struct found f;
    char path[PATH_MAX];
    struct stat st;

    while (l->bytes > l->keep && scan_directory(l, &f) == 0 && f.n > 1 &&
           path_of(l, f.oldest, path) == 0 && stat(path, &st) == 0 &&
           unlink(path) == 0) {
        l->bytes = f.bytes - (uint64_t)st.st_size;
    }
    if (scan_directory(l, &f) == 0 && f.n > 0) {
        l->oldest = f.oldest;
    }
}

static bool was_truncated(const struct event_log *l)
{
    off_t end = lseek(l->fd, 0, SEEK_END);

    return end >= 0 && (uint64_t)end < l->size + l->pending;
}

int event_log_sync(struct event_log *l, uint64_t txid)
{
    int rv = write_out(l);

    if (rv == 0 && was_truncated(l)) {
        rv = -ESTALE;
    }
    if (rv == 0 && l->pending > 0 && fdatasync(l->fd) != 0) {
        rv = -errno;
    }
    if (rv != 0) {
        event_log_abort(l);
        return rv;
    }
    l->size += l->pending;
    l->bytes += l->pending;
    l->pending = 0;
    l->last = txid;
    if (l->bytes > l->keep) {
        delete_oldest(l);
    }
    return 0;
}

void event_log_abort(struct event_log *l)
{
    /* Events that were appended to a truncated file would hide the loss. */
    off_t keep = l->fd >= 0 && was_truncated(l) ? 0 : (off_t)l->size;

    buf_reset(&l->out);
    l->pending = 0;
    if (l->fd >= 0 && ftruncate(l->fd, keep) != 0) {
        close_file(l); /* reopen() truncates the file. */
    }
}

int event_log_gap(struct event_log *l, const char *db, uint64_t txid,
                  const char *why)
{
    struct rows_source source = {.db = db,
                                 .history = l->history,
                                 .txid = txid,
                                 .rows = 1,
                                 .several = true,
                                 .since = l->last};
    struct timespec t;
    int rv = event_log_begin(l, txid);

    clock_gettime(CLOCK_REALTIME, &t);
    source.time_ms = (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
    rv = rv != 0 ? rv : rows_json_gap(&source, why, &l->out);
    if (rv != 0) {
        event_log_abort(l);
        return rv;
    }
    return event_log_sync(l, txid);
}
