/* marmot create-archive */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/root.h"
#include "base/err.h"
#include "base/new_file.h"
#include "base/typos.h"
#include "cli/archive/internal.h"
#include "import/acting.h"

/* Root acts as the owner of the directory, so that the node can use the result.
 * A missing parent is an error, because it may be a missing mount. */
static int prepare_directory(const char *path)
{
    int rv;

    if (strncmp(path, "s3:", 3) == 0) {
        return cli_fail(
            "%s: write s3://BUCKET/PREFIX, or begin the name of a directory "
            "with ./",
            path);
    }
    if (!acting_begin(acting_find_owner(path, true))) {
        return 1;
    }
    rv = mkdir(path, 0700) == 0 ? folder_sync_of(path) : -errno;
    if (rv != 0 && rv != -EEXIST) {
        return cli_fail(
            "cannot create the directory %s: %s. Check the mount and the "
            "permissions of its parent",
            path, err_str(rv));
    }
    return 0;
}

static int create(struct storage *s)
{
    int rv = archive_root_check(s);
    bool is_new = rv == ERR_NOT_FOUND;

    rv = is_new ? archive_root_create(s) : rv;
    if (rv != 0) {
        return cli_fail("%s", s->why);
    }
    printf("%s: %s\n", s->url,
           is_new ? "created an empty archive"
                  : "is already an archive; nothing was changed");
    return 0;
}

int create_archive_command(const struct call *c)
{
    struct storage *s = NULL;
    const char *advice = typo_in(c->argv[0], VALUE_URL);
    int status = advice != NULL ? cli_fail("%s: %s", c->argv[0], advice)
                                : archive_open(c, c->argv[0], &s);

    if (status == 0 && !storage_is_bucket(s)) {
        status = prepare_directory(s->url);
    }
    status = status == 0 ? create(s) : status;
    acting_end();
    storage_close(s);
    return status;
}
