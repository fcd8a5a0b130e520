#include "vfs/shared/leftovers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/saved_file.h"
#include "base/sidecar.h"

size_t leftovers_sidecar_length(const char *name)
{
    static const char *const suffixes[] = {SIDECAR_WAL, SIDECAR_SHM,
                                           SIDECAR_SOCKET, SIDECAR_SLOT};
    size_t len = strlen(name);

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        size_t n = strlen(suffixes[i]);

        if (len > n && strcmp(name + len - n, suffixes[i]) == 0) {
            return n;
        }
    }
    return 0;
}

static const char *next_name(DIR *dir)
{
    const struct dirent *e;

    do {
        e = readdir(dir);
    } while (e != NULL &&
             (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0));
    return e == NULL ? NULL : e->d_name;
}

/* Any file can end in -wal, so a sidecar counts only beside its socket. */
static bool is_leftover(DIR *dir, const char *name)
{
    size_t suffix = leftovers_sidecar_length(name);
    char marker[NAME_MAX + 16];

    snprintf(marker, sizeof marker, "%.*s" SIDECAR_SOCKET,
             (int)(strlen(name) - suffix), name);
    return saved_file_matches(name) ||
           (suffix > 0 && faccessat(dirfd(dir), marker, F_OK, 0) == 0);
}

static bool move_to_parent(DIR *dir, const char *directory, const char *name)
{
    char to[PATH_MAX + NAME_MAX + 16];

    snprintf(to, sizeof to, "%s.%s", directory, name);
    for (unsigned i = 2; access(to, F_OK) == 0; i++) {
        snprintf(to, sizeof to, "%s.%u.%s", directory, i, name);
    }
    return renameat(dirfd(dir), name, AT_FDCWD, to) == 0;
}

bool leftovers_clear(const char *directory)
{
    DIR *dir = opendir(directory);
    const char *name;
    bool ok = true;

    if (dir == NULL) {
        return false;
    }
    while (ok && (name = next_name(dir)) != NULL) {
        ok = is_leftover(dir, name);
    }
    rewinddir(dir);
    while (ok && (name = next_name(dir)) != NULL) {
        ok = saved_file_matches(name)
                 ? move_to_parent(dir, directory, name)
                 : leftovers_sidecar_length(name) > 0 &&
                       (unlinkat(dirfd(dir), name, 0) == 0 || errno == ENOENT);
    }
    closedir(dir);
    return ok;
}
