#include "node/core/mounts.h"

#include <mntent.h>
#include <stdio.h>
#include <string.h>

#include "base/application_files.h"
#include "base/path.h"
#include "base/probe.h"
#include "hosting/mirror/path.h"
#include "node/node.h"

/* Returns the length of the innermost mount point of `path` in the table
 * `file`, or -1 if that cannot be read. */
static int find_mount_point(const char *file, const char *path)
{
    FILE *table = setmntent(file, "re");
    char line[2 * PATH_MAX];
    struct mntent m;
    size_t longest = 1;

    if (table == NULL) {
        return -1;
    }
    while (getmntent_r(table, &m, line, sizeof line) != NULL) {
        size_t len = strlen(m.mnt_dir);

        while (len > 1 && m.mnt_dir[len - 1] == '/') {
            m.mnt_dir[--len] = '\0';
        }
        if (len > longest && path_is_within(path, m.mnt_dir)) {
            longest = len;
        }
    }
    endmntent(table);
    return (int)longest;
}

/* The node's own table is of no use, because ReadWritePaths= makes each of its
 * directories a mount point. */
bool mounts_lack(const struct options *o, const char *path, char *why,
                 size_t size)
{
    char descriptions[PATH_MAX];
    int wanted, mounted;

    if (o->config[0] == '\0') {
        return false;
    }
    application_directory(o->config, descriptions);
    wanted = probe_path(descriptions) == 0
                 ? find_mount_point("/etc/fstab", path)
                 : -1;
    mounted = wanted > 1 ? find_mount_point("/proc/1/mounts", path) : -1;
    if (mounted < 0 || mounted >= wanted) {
        return false;
    }
    snprintf(why, size,
             "%s: %.*s is not mounted. Mount it, or remove it from /etc/fstab",
             path, wanted, path);
    return true;
}
