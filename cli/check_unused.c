#include "cli/check_unused.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "cli/internal.h"
#include "vfs/file/folder_names.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

static int check_location(const char *file)
{
    char *path = path_resolve(file);
    size_t top = path != NULL && path[0] == '/' ? managed_claim_find(path) : 0;
    int rv = 0;

    if (top > 0 && folder_names_classify(path + top) == FOLDER_FILE_SQLITE) {
        rv = cli_fail(
            "SQLite would take %s for a part of a live database. Name another "
            "file",
            file);
    } else if (top > 0) {
        cli_fail(
            "warning: %s is in -db-dir, where new files become replicated "
            "databases. Keep backups elsewhere, or use -db-exclude",
            file);
    }
    free(path);
    return rv;
}

int check_unused(const char *file)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_JOURNAL};
    char path[PATH_MAX + 16];

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        struct stat st;
        int rv;

        snprintf(path, sizeof path, "%s%s", file, suffixes[i]);
        rv = probe_stat(path, &st);
        if (rv != 0 && rv != ERR_NOT_FOUND) {
            return cli_fail("cannot use %s: %s", path, err_str(rv));
        }
        if (rv == 0 && !S_ISREG(st.st_mode)) {
            return cli_fail(
                "%s exists, and is not a regular file. Name a new file", path);
        }
        /* A read-only connection leaves an empty -wal, which does no harm. */
        if (rv == 0 && (i == 0 || st.st_size > 0)) {
            return cli_fail("%s exists. Remove it, or name another file", path);
        }
    }
    return check_location(file);
}
