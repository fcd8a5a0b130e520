#include "shim/syscall/delivered.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file_io.h"
#include "base/sidecar.h"
#include "shim/syscall/unlocked.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"
#include "vfs/shared/wal_format.h"

#define RECORDS_MAX 1024u
#define READ_BYTES 65536u
#define ADOPTION_MS 10000u
#define POLL_MS 10

/* A record is a pair of hashes. The oldest record is overwritten first. */
static struct {
    _Atomic uint64_t file, content;
} records[RECORDS_MAX];
static atomic_uint record_count;
static bool (*withdraw_database)(const char *database);

static uint64_t mix(uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
    return hash ^ (hash >> 32);
}

/* Returns 0 if the file cannot be read. */
static uint64_t hash_pages(const char *database)
{
    int fd = open(database, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    uint64_t *words = malloc(READ_BYTES), hash = 1;
    ssize_t len = fd >= 0 && words != NULL ? 1 : -1;

    for (off_t at = 0; len > 0; at += len) {
        len = pread(fd, words, READ_BYTES, at);
        if (at == 0) { /* The switch to WAL mode changes these header fields. */
            memset((char *)words + 18, 0, 14);
            memset((char *)words + 92, 0, 8);
        }
        for (ssize_t i = 0; i < len / (ssize_t)sizeof *words; i++) {
            hash = mix(hash, words[i]);
        }
    }
    close_if_open(fd);
    free(words);
    return len == 0 ? hash : 0;
}

static uint64_t hash_file(const struct stat *st, enum delivery how)
{
    return mix(mix(mix(2, how), st->st_dev), st->st_ino);
}

/* Returns 0 if the content is unknown. */
static uint64_t hash_content(const char *database, const struct stat *st,
                             enum delivery how)
{
    return how == DELIVERY_COPY ? hash_pages(database)
                                : mix(mix(1, (uint64_t)st->st_mtim.tv_sec),
                                      (uint64_t)st->st_mtim.tv_nsec);
}

static bool has_empty_wal(const char *database)
{
    char wal[PATH_MAX];
    struct stat st;

    sidecar_path(wal, sizeof wal, database, SIDECAR_WAL);
    return lstat(wal, &st) == 0 ? st.st_size <= WAL_HEADER_BYTES
                                : errno == ENOENT;
}

void delivered_record(const char *database, enum delivery how)
{
    struct stat st;

    if (lstat(database, &st) == 0) {
        unsigned i = record_count++ % RECORDS_MAX;

        records[i].content = hash_content(database, &st, how);
        records[i].file = hash_file(&st, how);
    }
}

/* Returns the recorded hash of the content and fills `st`, or returns 0. */
static uint64_t find_record(const char *database, enum delivery how,
                            struct stat *st)
{
    unsigned count = record_count;

    if (count == 0 || lstat(database, st) != 0) {
        return 0;
    }
    for (unsigned age = 1; age <= RECORDS_MAX; age++) {
        unsigned i = (count - age) % RECORDS_MAX;

        if (records[i].file == hash_file(st, how)) {
            return records[i].content;
        }
    }
    return 0;
}

bool delivered_is_unchanged(const char *database, enum delivery how)
{
    struct stat st;
    uint64_t recorded = find_record(database, how, &st);

    return recorded != 0 && has_empty_wal(database) &&
           recorded == hash_content(database, &st, how);
}

void delivered_set_withdraw(bool (*withdraw)(const char *database))
{
    withdraw_database = withdraw;
}

/* Until the node marks the copy, the socket and the sidecars may belong to a
 * database that the program has deleted. Returns true if the node has. */
static bool await_adoption(const char *database)
{
    uint64_t until_ms = clock_ms() + ADOPTION_MS;
    struct stat st;

    while (find_record(database, DELIVERY_COPY, &st) != 0 &&
           clock_ms() < until_ms) {
        int lacks = managed_lacks_own_mark(database);

        if (lacks <= 0) {
            return lacks == 0;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return false;
}

/* The second comparison finds a commit that came just before the withdrawal. */
static bool prepare_sidecar(const char *name, size_t len)
{
    char *base = strndup(name, len);
    char *path = base != NULL ? path_resolve(base) : NULL;
    bool ready =
        path == NULL || !unlocked_is_hosted(path) || !await_adoption(path) ||
        !delivered_is_unchanged(path, DELIVERY_COPY) ||
        !withdraw_database(path) || delivered_is_unchanged(path, DELIVERY_COPY);

    free(path);
    free(base);
    return ready;
}

bool delivered_prepare_open(const char *name, int flags)
{
    bool copies = record_count != 0 && withdraw_database != NULL &&
                  name != NULL && (flags & (O_TRUNC | O_EXCL)) != 0;
    const char *suffix = copies ? strrchr(name, '-') : NULL;
    int error = errno;
    bool ready =
        suffix == NULL ||
        (strcmp(suffix, SIDECAR_WAL) != 0 && strcmp(suffix, SIDECAR_SHM) != 0 &&
         strcmp(suffix, SIDECAR_JOURNAL) != 0) ||
        prepare_sidecar(name, (size_t)(suffix - name));

    errno = error;
    return ready;
}
