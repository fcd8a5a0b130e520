#include "node/copy/hard_links.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/allocate.h"
#include "base/inode.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "node/copy/db_state.h"
#include "node/core/catalog.h"
#include "vfs/shared/rights.h"

/* A -shm has eight lock bytes, followed by one that marks the file as in use.
 * Without that last lock, the next program would reinitialize the -shm and
 * retry for ten seconds. */
#define SHM_LOCKS 120
#define SHM_LOCK_COUNT 8
#define SHM_BYTES 32768
#define SLOW_SCAN_US 2000u

struct other_name {
    struct list link;
    dev_t device;
    ino_t inode;
    int shm;
    char path[];
};

static bool is_at(const char *path, dev_t device, ino_t inode)
{
    struct stat st;

    return lstat(path, &st) == 0 && inode_is(&st, device, inode);
}

static bool is_held(const struct node *n, const char *path)
{
    for (struct list *l = n->other_names.next; l != &n->other_names;
         l = l->next) {
        if (strcmp(LIST_ENTRY(l, struct other_name, link)->path, path) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns a descriptor that has the locks, or -errno. */
static int lock_shm(const char *path)
{
    char shm[PATH_MAX + 8];
    struct flock all = {.l_type = F_WRLCK,
                        .l_whence = SEEK_SET,
                        .l_start = SHM_LOCKS,
                        .l_len = SHM_LOCK_COUNT};
    struct flock used = {.l_type = F_RDLCK,
                         .l_whence = SEEK_SET,
                         .l_start = SHM_LOCKS + SHM_LOCK_COUNT,
                         .l_len = 1};
    int fd, rv;

    sidecar_path(shm, sizeof shm, path, SIDECAR_SHM);
    fd = open(shm, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return -errno;
    }
    (void)rights_copy(fd, path, RIGHTS_SAME);
    if (fcntl(fd, F_OFD_SETLK, &all) != 0 ||
        fcntl(fd, F_OFD_SETLK, &used) != 0) {
        rv = -errno;
    } else {
        rv = file_allocate(fd, 0, SHM_BYTES);
    }
    if (rv != 0) {
        close(fd);
        return rv;
    }
    return fd;
}

static void hold(struct node *n, const struct database *db, const char *path,
                 const struct stat *st)
{
    size_t len = strlen(path) + 1;
    struct other_name *o = malloc(sizeof *o + len);
    int fd = o == NULL ? -ENOMEM : lock_shm(path);

    if (fd < 0) {
        log_warn("hard_link_open",
                 "db=%s path=%s why=\"this is a hard link to the database, and "
                 "writes through it are lost (%s)\"",
                 db->name, path, strerror(-fd));
        free(o);
        return;
    }
    *o = (struct other_name){
        .device = st->st_dev, .inode = st->st_ino, .shm = fd};
    memcpy(o->path, path, len);
    list_push(&n->other_names, &o->link);
    log_info("hard_link_locked",
             "db=%s path=%s why=\"this is a hard link to the database; "
             "programs that open it find it locked\"",
             db->name, path);
}

void hard_links_meet(struct node *n, const char *path)
{
    const struct database *db;
    struct stat st;

    /* A copy that the node is saving has two names for a moment. */
    if (strstr(path_name(path), SAVED_REPLACED_INFIX) != NULL ||
        lstat(path, &st) != 0 || !S_ISREG(st.st_mode) || st.st_nlink < 2) {
        return;
    }
    db = catalog_find_inode(n, st.st_dev, st.st_ino);
    if (db != NULL && strcmp(path, db->path) != 0 && !is_held(n, path)) {
        hold(n, db, path, &st);
    }
}

void hard_links_check(struct node *n, struct database *db)
{
    char folder[PATH_MAX], path[PATH_MAX + NAME_MAX];
    uint64_t began_us = db_now(db);
    struct stat st;

    if (db->seen.names == db->files->names_met ||
        began_us < n->catalog->next_scan_us) {
        return;
    }
    db->files->names_met = db->seen.names;
    if (db->seen.names < 2 || lstat(db->path, &st) != 0) {
        return;
    }
    for_each_entry (e, path_directory(db->path, folder), NULL) {
        if (e.inode == st.st_ino) {
            snprintf(path, sizeof path, "%.*s%s", path_prefix_length(db->path),
                     db->path, e.name);
            hard_links_meet(n, path);
        }
    }
    /* Thousands of files may get a link at once, as with cp -al. */
    if (db_now(db) - began_us > SLOW_SCAN_US) {
        n->catalog->next_scan_us = began_us + 100 * (db_now(db) - began_us);
    }
}

static void release_link(struct other_name *o)
{
    char shm[PATH_MAX + 8];

    sidecar_path(shm, sizeof shm, o->path, SIDECAR_SHM);
    unlink(shm);
    close(o->shm);
    list_remove(&o->link);
    free(o);
}

void hard_links_forget(struct node *n)
{
    for (struct list *l = n->other_names.next, *next; l != &n->other_names;
         l = next) {
        struct other_name *o = LIST_ENTRY(l, struct other_name, link);
        next = l->next;
        if (!is_at(o->path, o->device, o->inode) ||
            catalog_find_inode(n, o->device, o->inode) == NULL) {
            release_link(o);
        }
    }
}

void hard_links_close(struct node *n)
{
    while (!list_empty(&n->other_names)) {
        release_link(LIST_ENTRY(n->other_names.next, struct other_name, link));
    }
}
