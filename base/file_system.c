#include "base/file_system.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/listing.h"
#include "base/match.h"
#include "base/path.h"

#define TYPE_BYTES 64

static bool is_known_to_work(const char *type)
{
    static const char *const types[] = {"bcachefs", "btrfs", "ext2",    "ext3",
                                        "ext4",     "f2fs",  "overlay", "ramfs",
                                        "tmpfs",    "xfs",   "zfs",     NULL};

    return is_one_of(type, types);
}

/* A line of mountinfo is "ID PARENT MAJOR:MINOR ROOT PATH ... - TYPE ...". */
static bool find_type(dev_t device, char type[TYPE_BYTES])
{
    char wanted[32], listed[32];

    snprintf(wanted, sizeof wanted, "%u:%u", major(device), minor(device));
    for_each_line (l, "/proc/self/mountinfo") {
        const char *rest = strstr(l.text, " - ");

        if (rest != NULL && sscanf(l.text, "%*s %*s %31s", listed) == 1 &&
            strcmp(listed, wanted) == 0 && sscanf(rest, " - %63s", type) == 1) {
            return true;
        }
    }
    return false;
}

void file_system_blame(const char *path, char *why, size_t size)
{
    char directory[PATH_MAX], type[TYPE_BYTES];
    size_t used = strlen(why);
    struct stat st;

    if ((stat(path, &st) != 0 &&
         stat(path_directory(path, directory), &st) != 0) ||
        !find_type(st.st_dev, type) || is_known_to_work(type)) {
        return;
    }
    snprintf(why + used, size - used,
             ". The file system is %s, which Marmot does not support: it needs "
             "Unix sockets, locks and shared memory maps. Use a local file "
             "system such as ext4, XFS or Btrfs",
             type);
}
