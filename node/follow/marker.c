/* The marker is overwritten in place, which keeps its lock. */
#include "node/follow/marker.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/match.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "vfs/file/folder_names.h"
#include "vfs/shared/marker.h"

#define TEXT FOLLOWER_MARKER_PREFIX "2\n"
#define RELEASED_PREFIX FOLLOWER_MARKER_PREFIX "1 "
#define LINE_BYTES 128

int follower_claim_read(int fd, struct follower_claim *out)
{
    char line[LINE_BYTES] = "", *at = line + strlen(RELEASED_PREFIX);
    ssize_t len = pread(fd, line, sizeof line - 1, 0);

    *out = (struct follower_claim){};
    if (len <= 0) {
        return len == 0 ? ERR_NOT_FOUND : -errno;
    }
    if (starts_with(line, RELEASED_PREFIX)) {
        out->identity = strtoull(at, &at, 16);
        out->lineage = strtoull(at, &at, 16);
        out->checksum = strtoull(at, &at, 16);
    }
    return starts_with(line, FOLLOWER_MARKER_PREFIX) ? 0 : ERR_CORRUPT;
}

static int write_text(const struct follower_marker *m)
{
    errno = ENOSPC; /* A short write does not set it. */
    return pwrite(m->fd, TEXT, strlen(TEXT), 0) == (ssize_t)strlen(TEXT) &&
                   ftruncate(m->fd, (off_t)strlen(TEXT)) == 0 &&
                   fdatasync(m->fd) == 0
               ? folder_sync_of(m->path)
               : -errno;
}

/* Returns 0, -EWOULDBLOCK if another follower has the lock, or another -errno.
 */
static int lock(struct follower_marker *m)
{
    m->fd = open(m->path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
    return m->fd >= 0 && flock(m->fd, LOCK_EX | LOCK_NB) == 0 ? 0 : -errno;
}

static bool is_vacant(const char *target, bool is_directory)
{
    struct stat st;
    int error = 0;

    if (!is_directory) {
        return !marker_is_beside(target) &&
               (lstat(target, &st) != 0 ||
                (S_ISREG(st.st_mode) && st.st_size == 0));
    }
    for_each_entry (e, target, &error) {
        if (!starts_with(e.name, FOLLOWER_DIRECTORY_MARKER) &&
            strcmp(e.name, "lost+found") != 0) {
            return false;
        }
    }
    return error == 0;
}

static const char *remedy_for(int rv, bool is_directory)
{
    switch (rv) {
    case ERR_CORRUPT:
    case -EEXIST:
        return is_directory
                   ? "a follower did not create the files in this directory, "
                     "so they stay unchanged. Choose an empty directory"
                   : "a follower did not create this file, so it stays "
                     "unchanged. Choose another path. If no program or node "
                     "needs the file, you can remove it with its -wal, -shm "
                     "and " SIDECAR_SOCKET " files";
    case -EWOULDBLOCK:
        return is_directory ? "another follower has this directory. Stop it, "
                              "or choose another path"
                            : "another follower has this file. Stop it, or "
                              "choose another path";
    case -ENOSPC:
    case -EDQUOT:
        return "the disk is full. Free some space";
    case -ENOENT:
        return "its directory does not exist. Create or mount the directory";
    case -ENOTDIR:
        return "a part of the path is not a directory. With -dir, name a "
               "directory";
    case -ENAMETOOLONG:
        return "the name is too long for the files beside it. Choose a shorter "
               "name";
    case -EACCES:
    case -EPERM:
    case -EROFS:
        return "permission denied. Let this user write the directory and its "
               "files";
    default:
        return err_str(rv);
    }
}

static int claim(struct follower_marker *m, const char *target,
                 bool is_directory)
{
    int rv = lock(m);

    rv = rv != 0 ? rv : follower_claim_read(m->fd, &m->released);
    if (rv == ERR_NOT_FOUND) {
        rv = is_vacant(target, is_directory) ? write_text(m) : -EEXIST;
        if (rv != 0) {
            (void)unlink(m->path);
        }
    }
    if (rv == 0 && mkdir(m->state_directory, 0755) != 0 && errno != EEXIST) {
        rv = -errno;
    }
    return rv;
}

int follower_marker_open(struct follower_marker *m, const char *target,
                         bool is_directory, char *why, size_t size)
{
    const char *suffix =
        is_directory ? "/" FOLLOWER_DIRECTORY_MARKER : FOLLOWER_MARKER_SUFFIX;
    int rv;

    *m = (struct follower_marker){.fd = -1};
    sidecar_path(m->path, sizeof m->path, target, suffix);
    sidecar_path(m->state_directory, sizeof m->state_directory, m->path,
                 FOLLOWER_STATE_SUFFIX);
    if (!is_directory && path_is_directory(target)) {
        snprintf(why, size,
                 "%s is a directory. Name the file of the copy, or add -dir",
                 target);
        return -EISDIR;
    }
    if (strlen(m->state_directory) <= strlen(target) ||
        (!is_directory && folder_names_classify(strrchr(target, '/') + 1) ==
                              FOLDER_FILE_TOO_LONG)) {
        rv = -ENAMETOOLONG;
    } else if (is_directory && mkdir(target, 0777) != 0 && errno != EEXIST) {
        rv = -errno;
    } else {
        rv = claim(m, target, is_directory);
    }
    if (rv != 0) {
        snprintf(why, size, "cannot update %s: %s", target,
                 remedy_for(rv, is_directory));
    }
    return rv;
}

bool follower_marker_repair(struct follower_marker *m)
{
    struct stat st;

    if (m->fd < 0 || (fstat(m->fd, &st) == 0 && st.st_nlink == 0)) {
        close(m->fd);
        if (lock(m) == 0) {
            (void)write_text(m);
        }
    }
    return mkdir(m->state_directory, 0755) == 0;
}

void follower_marker_upgrade(struct follower_marker *m)
{
    if (m->released.identity != 0 && write_text(m) == 0) {
        m->released = (struct follower_claim){};
    }
}

void follower_marker_remove(const struct follower_marker *m)
{
    for_each_entry (e, m->state_directory, NULL) {
        (void)unlinkat(e.fd, e.name, 0);
    }
    (void)rmdir(m->state_directory);
    (void)unlink(m->path);
}
