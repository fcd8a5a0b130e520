#include "vfs/shared/path.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINKS_MAX 40 /* as the kernel */

static char *join(const char *folder, const char *name)
{
    size_t size = strlen(folder) + strlen(name) + 2;
    char *path = malloc(size);

    if (path != NULL) {
        snprintf(path, size, "%s/%s", strcmp(folder, "/") == 0 ? "" : folder,
                 name);
    }
    return path;
}

char *path_resolve_directory(const char *name)
{
    const char *slash = strrchr(name, '/');
    const char *last = slash == NULL ? name : slash + 1;
    char *folder =
        slash == NULL ? strdup(".") : strndup(name, (size_t)(last - name));
    char *real = folder == NULL ? NULL : realpath(folder, NULL);
    char *path = real == NULL ? NULL : join(real, last);

    free(folder);
    free(real);
    return path;
}

/* Where the link at `path` points; NULL: it is none. */
static char *follow(const char *path)
{
    char target[PATH_MAX];
    ssize_t len = readlink(path, target, sizeof target - 1);
    char *folder, *to;

    if (len <= 0) {
        return NULL;
    }
    target[len] = '\0';
    if (target[0] == '/') {
        return strdup(target);
    }
    folder = strndup(path, (size_t)(strrchr(path, '/') - path + 1));
    to = folder == NULL ? NULL : join(folder, target);
    free(folder);
    return to;
}

char *path_resolve(const char *name)
{
    char *path = realpath(name, NULL), *to = strdup(name);

    for (int i = 0; path == NULL && to != NULL && i < LINKS_MAX; i++) {
        char *here = path_resolve_directory(to);
        free(to);
        to = here == NULL ? NULL : follow(here);
        if (to == NULL) {
            path = here;
        } else {
            free(here);
        }
    }
    free(to);
    return path != NULL || errno == ENOMEM ? path : strdup(name);
}

int path_directory_inode(const char *path, uint64_t *inode)
{
    char directory[PATH_MAX];
    struct stat st;

    snprintf(directory, sizeof directory, "%.*s/",
             (int)(strrchr(path, '/') - path), path);
    if (stat(directory, &st) != 0) {
        return -errno;
    }
    *inode = st.st_ino;
    return 0;
}
