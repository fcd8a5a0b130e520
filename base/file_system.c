#include "base/file_system.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/path.h"

#define TYPE_BYTES 64

static bool is_known_to_work(const char *type)
{
    static const char *const types[] = {"bcachefs", "btrfs", "ext2",    "ext3",
                                        "ext4",     "f2fs",  "overlay", "ramfs",
                                        "tmpfs",    "xfs",   "zfs"};

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (strcmp(type, types[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* A line of mountinfo is "ID PARENT MAJOR:MINOR ROOT PATH ... - TYPE ...". */
static bool find_type(dev_t device, char type[TYPE_BYTES])
{
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    char *line = NULL, wanted[32], listed[32];
    size_t capacity = 0;
    bool found = false;

    if (mounts == NULL) {
        return false;
    }
    snprintf(wanted, sizeof wanted, "%u:%u", major(device), minor(device));
    while (!found && getline(&line, &capacity, mounts) > 0) {
        const char *rest = strstr(line, " - ");
        found = rest != NULL && sscanf(line, "%*s %*s %31s", listed) == 1 &&
                strcmp(listed, wanted) == 0 &&
                sscanf(rest, " - %63s", type) == 1;
    }
    free(line);
    fclose(mounts);
    return found;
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
