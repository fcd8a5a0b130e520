#include "vfs/file/displace.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/failpoint.h"
#include "base/inode.h"
#include "base/log.h"
#include "base/saved_file.h"

static void delete_if_expected(const char *saved, struct file_identity expected,
                               bool is_empty)
{
    struct stat st;

    FAILPOINT("file.displaced");
    if (stat(saved, &st) == 0 &&
        inode_is(&st, expected.device, expected.inode) &&
        (!is_empty || st.st_size == 0)) {
        (void)unlink(saved);
        return;
    }
    log_warn("kept_aside",
             "path=%s why=\"this file arrived at the path of a database while "
             "the node was replacing or removing the previous file. To use its "
             "content, run marmot restore\"",
             saved);
}

static int vacate(const char *path, struct file_identity expected,
                  bool is_empty)
{
    char saved[PATH_MAX];
    int err =
        saved_file_make(path, path, SAVED_REPLACED, SAVED_BY_RENAME, saved);

    if (err == 0) {
        delete_if_expected(saved, expected, is_empty);
    }
    return err == -ENOENT ? 0 : err;
}

/* Leaves the file that was at `path` under the name `saved`. */
static int exchange(const char *from, const char *path, char saved[PATH_MAX])
{
    int err = saved_file_make(from, path, SAVED_REPLACED, SAVED_BY_LINK, saved);

    if (err == 0 &&
        renameat2(AT_FDCWD, saved, AT_FDCWD, path, RENAME_EXCHANGE) != 0) {
        err = -errno;
        (void)unlink(saved);
    }
    return err;
}

static int replace(const char *from, const char *path,
                   struct file_identity expected, bool is_empty)
{
    char saved[PATH_MAX];
    int err = exchange(from, path, saved);

    switch (-err) {
    case 0:
        delete_if_expected(saved, expected, is_empty);
        return 0;
    case ENOENT: /* The path is vacant. link(2) fails if a file arrives. */
        return link(from, path) == 0 ? 0 : -errno;
    case EINVAL:
    case ENOSYS:
    case EOPNOTSUPP:
    case EPERM:
        return rename(from, path) == 0 ? 0 : -errno;
    default:
        return err;
    }
}

int displace_remove(const char *path, struct file_identity expected)
{
    return vacate(path, expected, false);
}

int displace_with(const char *from, const char *path,
                  struct file_identity expected)
{
    return replace(from, path, expected, false);
}

int displace_empty(const char *from, const char *path,
                   struct file_identity expected)
{
    return from == NULL ? vacate(path, expected, true)
                        : replace(from, path, expected, true);
}
