#include "shim/run/host_check.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/disk.h"
#include "base/sidecar.h"

static int write_error(const char *path, const char *suffix)
{
    char name[PATH_MAX + 8];

    sidecar_path(name, sizeof name, path, suffix);
    return access(name, R_OK | W_OK) == 0 || errno == ENOENT ? 0 : errno;
}

int host_check_database(const char *path)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM};
    char directory[PATH_MAX];
    struct statvfs fs;

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        int error = write_error(path, suffixes[i]);

        if (error != 0) {
            return error;
        }
    }
    snprintf(directory, sizeof directory, "%.*s",
             (int)(strrchr(path, '/') - path + 1), path);
    return statvfs(path, &fs) == 0 || statvfs(directory, &fs) == 0
               ? -disk_error(&fs)
               : errno;
}

bool host_check_program(const char *program)
{
    const char *rest = getenv("PATH");
    char name[PATH_MAX];

    if (strchr(program, '/') != NULL) {
        return access(program, X_OK) == 0;
    }
    rest = rest != NULL ? rest : "/bin:/usr/bin";
    do {
        int len = (int)strcspn(rest, ":");

        snprintf(name, sizeof name, "%.*s%s%s", len, rest, len > 0 ? "/" : "",
                 program);
        if (access(name, X_OK) == 0) {
            return true;
        }
        rest += len;
    } while (*rest++ != '\0');
    return false;
}
