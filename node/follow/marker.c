/* The line has a fixed length and fits into a sector, so it is overwritten in
 * place. That keeps the lock, and works on a full disk. */
#include "node/follow/marker.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/new_file.h"

#define PREFIX FOLLOWER_MARKER_PREFIX "1"
#define NUMBER " %016" PRIx64
#define LINE_BYTES 128

static size_t format(const struct follower_claim *c, char line[LINE_BYTES])
{
    return (size_t)snprintf(line, LINE_BYTES, PREFIX NUMBER NUMBER NUMBER "\n",
                            c->identity, c->lineage, c->checksum);
}

int follower_claim_read(int fd, struct follower_claim *out)
{
    char line[LINE_BYTES] = "", again[LINE_BYTES], *at = line + strlen(PREFIX);
    ssize_t len = pread(fd, line, sizeof line - 1, 0);

    *out = (struct follower_claim){0};
    if (len <= 0) {
        return len == 0 ? 0 : -errno;
    }
    out->exists = true;
    out->identity = strtoull(at, &at, 16);
    out->lineage = strtoull(at, &at, 16);
    out->checksum = strtoull(at, &at, 16);
    format(out, again);
    return strcmp(line, again) == 0 ? 0 : ERR_CORRUPT;
}

int follower_marker_open(struct follower_marker *m, const char *path)
{
    char name[PATH_MAX];
    int fd = open(sidecar_path(name, sizeof name, path, FOLLOWER_MARKER_SUFFIX),
                  O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
    struct follower_claim claim;
    int rv;

    if (fd < 0) {
        return -errno;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        rv = errno == EWOULDBLOCK ? ERR_BUSY : -errno;
    } else {
        rv = follower_claim_read(fd, &claim);
    }
    rv = rv != 0 ? rv : folder_sync_of(name);
    if (rv != 0) {
        close(fd);
        return rv;
    }
    *m = (struct follower_marker){fd, claim};
    return 0;
}

bool follower_marker_is_deleted(const struct follower_marker *m)
{
    struct stat st;

    return fstat(m->fd, &st) == 0 && st.st_nlink == 0;
}

void follower_marker_close(struct follower_marker *m, const char *path)
{
    char name[PATH_MAX];

    if (m->fd < 0) {
        return;
    }
    if (!m->claim.exists && !follower_marker_is_deleted(m)) {
        unlink(sidecar_path(name, sizeof name, path, FOLLOWER_MARKER_SUFFIX));
    }
    close(m->fd);
    m->fd = -1;
}

int follower_marker_write(struct follower_marker *m,
                          const struct follower_claim *claim)
{
    char line[LINE_BYTES];
    size_t len = format(claim, line);

    errno = ENOSPC; /* A short write does not set it. */
    if ((claim->exists ? pwrite(m->fd, line, len, 0) != (ssize_t)len
                       : ftruncate(m->fd, 0) != 0) ||
        fdatasync(m->fd) != 0) {
        return errno == ENOSPC || errno == EDQUOT ? ERR_FULL : -errno;
    }
    m->claim = *claim;
    return 0;
}

int follower_identity(const char *path, uint64_t *out)
{
    struct statx st;
    uint64_t facts[3] = {0};

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) != 0) {
        return -errno;
    }
    facts[0] = st.stx_ino;
    if ((st.stx_mask & STATX_BTIME) != 0) {
        facts[1] = (uint64_t)st.stx_btime.tv_sec;
        facts[2] = st.stx_btime.tv_nsec;
    }
    *out = XXH3_64bits(facts, sizeof facts) | 1;
    return 0;
}
