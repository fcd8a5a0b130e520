/* A pointer is one line: "marmot-socket INODE PATH". */
#include "vfs/shared/marker.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/sidecar.h"

#define MAGIC "marmot-socket "
#define ENDING MARKER_TARGET_SUFFIX "\n"
#define POINTER_BYTES (PATH_MAX + 64)

static enum marker_pointer parse(const char *text, uint64_t inode,
                                 char target[PATH_MAX])
{
    char *rest;
    size_t len;

    if (strncmp(text, MAGIC, strlen(MAGIC)) != 0) {
        return MARKER_NO_POINTER;
    }
    if (strtoull(text + strlen(MAGIC), &rest, 10) != inode ||
        strncmp(rest, " /", 2) != 0) {
        return MARKER_COPIED_POINTER;
    }
    len = strlen(++rest);
    if (len < strlen(ENDING) || len > PATH_MAX ||
        strcmp(rest + len - strlen(ENDING), ENDING) != 0) {
        return MARKER_COPIED_POINTER;
    }
    memcpy(target, rest, len - 1);
    target[len - 1] = '\0';
    return MARKER_POINTER;
}

enum marker_pointer marker_read(const char *marker, char target[PATH_MAX])
{
    char text[POINTER_BYTES];
    struct stat st;
    ssize_t len;
    int fd;

    if (lstat(marker, &st) != 0 || !S_ISREG(st.st_mode)) {
        return MARKER_NO_POINTER;
    }
    fd = open(marker, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return MARKER_NO_POINTER;
    }
    len = fstat(fd, &st) == 0 ? read(fd, text, sizeof text - 1) : -1;
    close(fd);
    text[len < 0 ? 0 : len] = '\0';
    return parse(text, st.st_ino, target);
}

bool marker_is_valid(const char *marker, const struct stat *st)
{
    char target[PATH_MAX];

    return S_ISSOCK(st->st_mode) ||
           (S_ISREG(st->st_mode) &&
            marker_read(marker, target) == MARKER_POINTER);
}

bool marker_is_beside(const char *database)
{
    char marker[PATH_MAX], target[PATH_MAX];
    struct stat st;

    sidecar_path(marker, sizeof marker, database, SIDECAR_SOCKET);
    return stat(marker, &st) == 0 &&
           (S_ISSOCK(st.st_mode) ||
            marker_read(marker, target) != MARKER_NO_POINTER);
}

const char *marker_socket(const char *marker, char buffer[PATH_MAX])
{
    return marker_read(marker, buffer) == MARKER_POINTER ? buffer : marker;
}

int marker_write(int fd, const char *target)
{
    char text[POINTER_BYTES];
    struct stat st;
    int len;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    len = snprintf(text, sizeof text, MAGIC "%" PRIu64 " %s\n",
                   (uint64_t)st.st_ino, target);
    errno = ENOSPC; /* for a short write */
    return write(fd, text, (size_t)len) == len ? 0 : -errno;
}
