#include "node/core/disks.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/disk.h"
#include "base/file_io.h"
#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/core/work.h"

#define WRITE_MS 10000u

struct disks {
    bool examining;
    uint64_t write_at_ms; /* A disk that works is next written then. */
    struct disk_list {
        unsigned count;
        struct pane_disk each[PANE_DISKS_MAX];
        int error;             /* This is 0, -ENOSPC or -EROFS. */
        char failed[PATH_MAX]; /* This directory of databases has the error. */
    } found;
};

struct disks *disks_new(void)
{
    return must_alloc(sizeof(struct disks));
}

struct examination {
    uv_work_t work;
    struct node *node;
    bool tries_writes;
    /* The first directory is that of the Raft log. The others have databases.
     */
    struct disk_list list;
};

static bool contains(const dev_t *devices, unsigned count, dev_t device)
{
    while (count > 0 && devices[count - 1] != device) {
        count--;
    }
    return count > 0;
}

/* A file system that has stopped after an error may still report that it is
 * writable. Errors that do not concern the disk, such as EACCES, return 0. */
static int try_write(const char *directory)
{
    int fd = open(directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    int error = fd >= 0 && write(fd, "", 1) == 1 ? 0 : errno;

    close_if_open(fd);
    if (error == ENOSPC || error == EDQUOT) {
        return -ENOSPC;
    }
    return error == EROFS || error == EIO ? -EROFS : 0;
}

/* Leaves one directory of each disk in the list. */
static void examine(uv_work_t *work)
{
    struct examination *e = work->data;
    struct disk_list *list = &e->list;
    dev_t devices[PANE_DISKS_MAX] = {0};
    unsigned kept = 0;

    for (unsigned i = 0; i < list->count; i++) {
        struct pane_disk *d = &list->each[i];
        struct statvfs fs;
        struct stat st;
        bool known = stat(d->path, &st) == 0 && statvfs(d->path, &fs) == 0;

        if (i > 0 && list->error == 0) {
            list->error = known ? disk_error(&fs) : 0;
            if (list->error == 0 && e->tries_writes) {
                list->error = try_write(d->path);
            }
            memcpy(list->failed, d->path, sizeof list->failed);
        }
        if (known && fs.f_blocks != 0 && !contains(devices, kept, st.st_dev)) {
            d->free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
            d->size_bytes = (uint64_t)fs.f_blocks * fs.f_frsize;
            devices[kept] = st.st_dev;
            list->each[kept++] = *d;
        }
    }
    list->count = kept;
}

static void on_examined(uv_work_t *work, int status)
{
    struct examination *e = work->data;

    if (status == 0) {
        e->node->disks->found = e->list;
    }
    e->node->disks->examining = false;
    free(e);
}

static void add_directory(struct disk_list *list, const char *path, size_t len)
{
    if (len == 0 || list->count == PANE_DISKS_MAX) {
        return;
    }
    for (unsigned i = 1; i < list->count; i++) {
        if (strncmp(list->each[i].path, path, len) == 0 &&
            list->each[i].path[len] == '\0') {
            return;
        }
    }
    snprintf(list->each[list->count++].path, PATH_MAX, "%.*s", (int)len, path);
}

void disks_tick(struct node *n)
{
    const struct options *o = n->options;
    struct examination *e;

    if (n->disks->examining || (e = calloc(1, sizeof *e)) == NULL) {
        return;
    }
    e->node = n;
    e->work.data = e;
    /* Only singletons justify a write. A commit finds an error by itself. */
    e->tries_writes =
        !list_empty(&n->roles) && (n->disks->found.error != 0 ||
                                   uv_now(n->loop) >= n->disks->write_at_ms);
    if (e->tries_writes) {
        n->disks->write_at_ms = uv_now(n->loop) + WRITE_MS;
    }
    add_directory(&e->list, o->raft_path, strlen(o->raft_path));
    add_directory(&e->list, o->db_dir, strlen(o->db_dir));
    for_each_active (db, n) {
        const char *end = strrchr(db->path, '/');

        add_directory(&e->list, db->path,
                      end == NULL ? 0 : (size_t)(end - db->path));
    }
    n->disks->examining = true;
    work_queue(n->loop, &e->work, examine, on_examined);
}

const struct pane_disk *disks_found(const struct node *n, unsigned *count)
{
    *count = n->disks->found.count;
    return n->disks->found.each;
}

int disks_error(const struct node *n, char *why, size_t size)
{
    const struct disk_list *found = &n->disks->found;

    if (found->error != 0) {
        snprintf(why, size, "the disk of %.400s is %s", found->failed,
                 found->error == -ENOSPC
                     ? "full. Free some space; the node resumes automatically"
                     : "read-only or failing. Check the disk, and mount it for "
                       "writing");
    }
    return found->error;
}
