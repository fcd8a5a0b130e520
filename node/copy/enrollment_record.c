#include "node/copy/enrollment_record.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/state_file.h"
#include "node/copy/member_record.h"

#define SUFFIX ".enrolling"

static char *record_path(const char *directory, const char *name,
                         char out[MEMBER_PATH_BYTES])
{
    snprintf(out, MEMBER_PATH_BYTES, "%s/%s" SUFFIX, directory, name);
    return out;
}

static bool parse_line(void *arg, const char *line)
{
    uint64_t *releases = arg;

    return sscanf(line, "releases %" SCNu64, releases) == 1;
}

int enrollment_record_load(const char *directory, struct database *db,
                           char *why, size_t size)
{
    char path[MEMBER_PATH_BYTES];
    int rv = state_file_read(record_path(directory, db->name, path), parse_line,
                             &db->enrollment.releases);

    return rv == ERR_NOT_FOUND
               ? 0
               : state_file_explain(rv, path, "remove it", why, size);
}

bool enrollment_record_write(const char *directory, struct database *db,
                             uint64_t releases)
{
    char path[MEMBER_PATH_BYTES];
    FILE *f;
    int rv;

    if (releases <= db->enrollment.releases) {
        return true;
    }
    f = new_file_begin(record_path(directory, db->name, path));
    rv = f == NULL ? -errno : 0;
    if (f != NULL) {
        fprintf(f, "releases %" PRIu64 "\n", releases);
        rv = new_file_end(f, path);
    }
    if (rv == 0) {
        db->enrollment.releases = releases;
    } else if (log_once(&db->files.failure_log)) {
        log_warn("member_file",
                 "db=%s path=%s why=\"cannot write the file: %s. Check the "
                 "free space and the permissions of -raft-path\"",
                 db->name, path, err_str(rv));
    }
    return rv == 0;
}

static int remove_named(void *arg, const char *name)
{
    const char *const *directory = arg;
    char path[MEMBER_PATH_BYTES];

    (void)unlink(record_path(*directory, name, path));
    return 0;
}

void enrollment_record_remove(const char *directory, struct database *db)
{
    if (db->enrollment.releases != 0) {
        (void)remove_named(&directory, db->name);
        db->enrollment.releases = 0;
    }
}

void enrollment_record_remove_all(const char *directory)
{
    (void)member_record_each_with(directory, SUFFIX, remove_named, &directory);
}
