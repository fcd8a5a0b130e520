#include "base/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

/* A path that the system takes, and the suffix. */
#define TEMP_BYTES (PATH_MAX + 8)

static void temp_of(const char *path, char temp[TEMP_BYTES])
{
    snprintf(temp, TEMP_BYTES, "%.*s.new", PATH_MAX, path);
}

FILE *new_file_begin(const char *path)
{
    char temp[TEMP_BYTES];

    temp_of(path, temp);
    return fopen(temp, "we");
}

FILE *new_file_begin_private(const char *path)
{
    char temp[TEMP_BYTES];
    FILE *f;
    int fd;

    temp_of(path, temp);
    (void)unlink(temp);
    fd = open(temp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    f = fd < 0 ? NULL : fdopen(fd, "w");
    if (fd >= 0 && f == NULL) {
        close(fd);
    }
    return f;
}

static int finish(FILE *f)
{
    int rv = 0;

    errno = EIO; /* an earlier failure has left none */
    if (ferror(f) || fflush(f) != 0 || fsync(fileno(f)) != 0) {
        rv = -errno;
    }
    if (fclose(f) != 0 && rv == 0) {
        rv = -errno;
    }
    return rv;
}

int new_file_end(FILE *f, const char *path)
{
    char temp[TEMP_BYTES];
    int rv = finish(f);

    temp_of(path, temp);
    if (rv == 0 && rename(temp, path) != 0) {
        rv = -errno;
    }
    if (rv != 0) {
        unlink(temp);
        return rv;
    }
    return folder_sync_of(path);
}

void new_file_cancel(FILE *f, const char *path)
{
    char temp[TEMP_BYTES];

    temp_of(path, temp);
    (void)fclose(f);
    unlink(temp);
}

int file_write_all(int fd, const void *bytes, size_t len)
{
    for (size_t at = 0; at < len;) {
        ssize_t n = write(fd, (const char *)bytes + at, len - at);
        if (n < 0 && errno != EINTR) {
            return -errno;
        }
        at += n < 0 ? 0 : (size_t)n;
    }
    return 0;
}

/* Without hard links, an empty file reserves the name. */
static int rename_without_link(const char *temp, const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), rv;

    if (fd < 0) {
        return -errno;
    }
    close(fd);
    rv = rename(temp, path) == 0 ? 0 : -errno;
    if (rv != 0) {
        unlink(path);
    }
    return rv;
}

int file_publish(const char *temp, const char *path)
{
    int rv = link(temp, path) == 0 ? 0 : rename_without_link(temp, path);

    if (rv == 0) {
        unlink(temp);
        (void)folder_sync_of(path); /* The directory may not be readable. */
    }
    return rv;
}

/* An existing file is not opened, because closing it would drop its locks. */
int file_make_private(const char *path, bool create)
{
    struct stat st;
    int fd;

    if (stat(path, &st) == 0) {
        return (st.st_mode & 0077) == 0 || chmod(path, st.st_mode & 0700) == 0
                   ? 0
                   : -errno;
    }
    if (errno != ENOENT || !create) {
        return errno == ENOENT ? 0 : -errno;
    }
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    close(fd);
    return 0;
}

int folder_make(const char *path)
{
    if (mkdir(path, 0700) != 0) {
        return errno == EEXIST ? 0 : -errno;
    }
    return folder_sync_of(path);
}

/* Without the set-group-id bit, new files get the group of this process. That
 * must be the chosen group, unless the directory keeps all others out. */
bool folder_is_shared(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 &&
           ((st.st_mode & S_ISGID) != 0 ||
            ((st.st_mode & (S_IWGRP | S_ISVTX)) == S_IWGRP &&
             (st.st_gid == getegid() || (st.st_mode & S_IXOTH) == 0)) ||
            getxattr(path, "system.posix_acl_default", NULL, 0) > 0);
}

int folder_sync_of(const char *path)
{
    char copy[PATH_MAX + 1];
    int fd, rv;

    snprintf(copy, sizeof copy, "%s", path);
    fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    /* Some file systems cannot, and lose nothing. */
    rv = fsync(fd) != 0 && errno != EINVAL && errno != EROFS ? -errno : 0;
    close(fd);
    return rv;
}
