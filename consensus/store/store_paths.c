#include "consensus/store/store_paths.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/inode.h"
#include "base/new_file.h"
#include "base/timestamp.h"
#include "base/untimed_stat.h"

int store_paths_init(struct store_paths *p, const char *directory,
                     bool has_ring)
{
    static const char *const names[] = {"store.db", "store.db-wal",
                                        "store.ring"};
    unsigned count = has_ring ? 3 : 2;

    *p = (struct store_paths){.count = count};
    snprintf(p->directory, sizeof p->directory, "%s", directory);
    for (unsigned i = 0; i < count; i++) {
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
    return !inode_is(&st, file->device, file->inode);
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

static bool is_unchanged(const struct stat *a, const struct stat *b)
{
    return inode_equal(a, b) && timestamp_equal(&a->st_ctim, &b->st_ctim);
}

bool store_paths_confirm(struct store_paths *p)
{
    struct stat st = {0};
    bool old, found;

    if (stat(p->directory, &st) != 0 || !is_unchanged(&st, &p->seen)) {
        p->seen = st;
        p->seen_ms = clock_ms();
    } else if (p->settled) {
        return true;
    }
    old = timestamp_is_settled(&st.st_ctim, (double)(clock_ms() - p->seen_ms));
    found = store_paths_lost(p) == NULL;
    p->settled = old && found;
    return found;
}

int store_paths_delete(const char *directory)
{
    static const char *const suffixes[] = {"db",     "db-wal",     "db-shm",
                                           "ring",   "reserve",    "mark",
                                           "db.new", "db.salvaged"};
    char path[PATH_MAX + 32];

    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        snprintf(path, sizeof path, "%s/store.%s", directory, suffixes[i]);
        if (unlink(path) != 0 && errno != ENOENT) {
            return -errno;
        }
    }
    return folder_sync_of(path);
}
