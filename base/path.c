#include "base/path.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

const char *path_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

int path_prefix_length(const char *path)
{
    return (int)(path_name(path) - path);
}

char *path_directory(const char *path, char out[PATH_MAX])
{
    int len = (int)strlen(path);

    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    snprintf(out, PATH_MAX, "%.*s", len > 0 ? len : 1, len > 0 ? path : ".");
    return out;
}

bool path_ascend(char *path)
{
    int len = path_prefix_length(path);

    if (len > 1) {
        path[len - 1] = '\0';
    }
    return len > 1;
}

bool path_is_within(const char *path, const char *top)
{
    size_t len = strlen(top);

    len -= len > 0 && top[len - 1] == '/';
    return strncmp(path, top, len) == 0 &&
           (path[len] == '\0' || path[len] == '/');
}

const char *path_below(const char *path, const char *top)
{
    const char *slash = top[0] != '\0' && path_is_within(path, top)
                            ? strchr(path + strlen(top) - 1, '/')
                            : NULL;

    return slash != NULL ? slash + 1 : NULL;
}

bool path_is_plain(const char *path)
{
    for (;; path++) {
        size_t len = strcspn(path, "/");

        if (len <= 2 && strspn(path, ".") == len) {
            return false;
        }
        path += len;
        if (*path == '\0') {
            return true;
        }
    }
}

bool path_is_directory(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

bool path_read_link(const char *link, char out[PATH_MAX])
{
    ssize_t len = readlink(link, out, PATH_MAX - 1);

    out[len > 0 ? len : 0] = '\0';
    return len > 0;
}

struct fd_path path_of_fd(int fd)
{
    struct fd_path path;

    snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}
