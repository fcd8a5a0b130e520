#include "consensus/store/store_paths.h"

#include <errno.h>
#include <stdio.h>

#include "base/untimed_stat.h"

int store_paths_init(struct store_paths *p, const char *directory,
                     bool has_ring)
{
    static const char *const names[] = {"store.db", "store.db-wal",
                                        "store.ring"};

    p->count = has_ring ? 3 : 2;
    for (unsigned i = 0; i < p->count; i++) {
        struct store_path *file = &p->files[i];
        struct stat st;

        snprintf(file->path, sizeof file->path, "%s/%s", directory, names[i]);
        if (untimed_stat(file->path, 0, &st) != 0) {
            return -errno;
        }
        file->device = st.st_dev;
        file->inode = st.st_ino;
    }
    return 0;
}

static bool is_lost(const struct store_path *file)
{
    struct stat st;

    if (untimed_stat(file->path, 0, &st) != 0) {
        return errno == ENOENT || errno == ENOTDIR;
    }
    return st.st_dev != file->device || st.st_ino != file->inode;
}

const char *store_paths_lost(const struct store_paths *p)
{
    for (unsigned i = 0; i < p->count; i++) {
        if (is_lost(&p->files[i])) {
            return p->files[i].path;
        }
    }
    return NULL;
}
