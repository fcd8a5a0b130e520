#include "node/archive/former_names.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "node/archive/state.h"
#include "node/core/catalog.h"

#define PATH_BYTES (PATH_MAX + 32)
/* A record of this name means that the node was in its cluster before the first
 * drop or rename. */
#define FROM_START ""

/* Returns 0 if the name has a record at `path`, ERR_NOT_FOUND, or -errno. */
static int find_record(const struct archiver *a, const char *name,
                       char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/%016" PRIx64 ".used",
             a->node->options->raft_path, XXH3_64bits(name, strlen(name)));
    return probe_path(path);
}

static int add_record(const struct archiver *a, const char *name)
{
    char path[PATH_BYTES];
    FILE *f;

    if (find_record(a, name, path) == 0) {
        return 0;
    }
    f = new_file_begin(path);
    return f == NULL ? -errno : new_file_end(f, path);
}

static bool applies(const struct archiver *a)
{
    return a->options->restore && !a->restores_own;
}

void former_names_add(const struct archiver *a, const char *name)
{
    int rv = applies(a) ? add_record(a, name) : 0;

    if (rv != 0) {
        log_warn("archive_failed",
                 "db=%s why=\"cannot write to -raft-path: %s. Restart the node "
                 "without -archive-restore-from, or this database is restored "
                 "again after a drop or a rename\"",
                 name, err_str(rv));
    }
}

void former_names_note_start(struct archiver *a)
{
    if (!applies(a) || a->auto_restores.from_start ||
        catalog_has_release(a->node, NULL)) {
        return;
    }
    a->auto_restores.from_start = true;
    /* After a failure, the next process acts like a node that joined later. */
    (void)add_record(a, FROM_START);
}

int former_names_find(const struct archiver *a, const char *name)
{
    char path[PATH_BYTES];
    int rv;

    if (!applies(a)) {
        return ERR_NOT_FOUND;
    }
    rv = find_record(a, FROM_START, path);
    return rv == 0 || rv == ERR_NOT_FOUND ? find_record(a, name, path) : rv;
}

bool former_names_report_doubt(struct archiver *a, const char *name)
{
    char path[PATH_BYTES];

    if (!applies(a) || a->auto_restores.from_start ||
        !catalog_has_release(a->node, name) ||
        find_record(a, FROM_START, path) == 0) {
        return false;
    }
    warnings_log(a, WARNING_SKIPPED, name);
    return true;
}
