#include "node/core/owner.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/path.h"
#include "hosting/mirror/path.h"
#include "vfs/shared/path.h"

#define NO_GROUP 65534

/* The directory's owner can put anything there, so links are left alone. */
static void give_file(int dir, const char *name, const struct stat *owner)
{
    int fd = openat(dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;

    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) == 0 && st.st_uid == 0 && S_ISREG(st.st_mode) &&
        st.st_nlink == 1) {
        (void)!fchownat(fd, "", owner->st_uid, owner->st_gid, AT_EMPTY_PATH);
    }
    close(fd);
}

void owner_give_files(const char *folder)
{
    char path[PATH_MAX + 2];
    struct stat owner;
    int fd;

    snprintf(path, sizeof path, "%s/", folder);
    fd = geteuid() == 0 ? path_open_file(path, O_RDONLY | O_CLOEXEC, 0) : -1;
    for_each_entry_of (e, fd, NULL) {
        if (fstat(fd, &owner) == 0 && owner.st_uid != 0) {
            give_file(fd, e.name, &owner);
        }
    }
}

/* A Raft directory that was derived from -db-dir is missing together with it,
 * so it cannot show that the node has run before. */
static bool is_first_start(const struct options *o)
{
    char store[PATH_MAX + 16];

    snprintf(store, sizeof store, "%s/store.db", o->raft_path);
    return o->raft_path_given && access(store, F_OK) != 0 && errno == ENOENT;
}

/* The groups of the package and the image exist to share databases. A group
 * without a name was given by its number, as for a container. Root's
 * group has no other members. */
static bool is_group_for_sharing(gid_t gid)
{
    const struct group *group = getgrgid(gid);

    if (group == NULL) {
        return gid != NO_GROUP;
    }
    return gid == 0 || strcmp(group->gr_name, "marmot") == 0 ||
           strncmp(group->gr_name, "marmot-", strlen("marmot-")) == 0;
}

/* Programs of other users create databases through the directory's group, if
 * the administrator has chosen it for that. */
static void set_db_dir_permissions(int fd, const char *path)
{
    char parent[PATH_MAX + 4];
    struct stat st;
    bool is_shared;

    snprintf(parent, sizeof parent, "%s/..", path);
    is_shared = folder_is_shared(parent) ||
                (fstat(fd, &st) == 0 && is_group_for_sharing(st.st_gid));
    (void)fchmod(fd, S_ISGID | (is_shared ? 0770 : 0700));
}

void owner_make_db_dir(const struct options *o)
{
    struct stat parent;
    int fd;

    if (o->db_dir[0] == '\0' || !(o->claim || is_first_start(o))) {
        return;
    }
    if (mkdir(o->db_dir, 0700) != 0) {
        if (errno != EEXIST) {
            log_error(
                "db_dir",
                "path=%s why=\"cannot create it: %s. Its parent directory must "
                "exist, and user %u must be able to write there\"",
                o->db_dir, err_str(-errno), geteuid());
        }
        return;
    }
    fd = open(o->db_dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    if (geteuid() == 0 && fstatat(fd, "..", &parent, 0) == 0) {
        (void)!fchown(fd, parent.st_uid, parent.st_gid);
    }
    set_db_dir_permissions(fd, o->db_dir);
    close(fd);
    (void)folder_sync_of(o->db_dir);
    log_info("db_dir_created", "path=%s", o->db_dir);
}

/* ---- closing existing directories ---------------------------------------- */

static bool contains(const char *directory, const char *path)
{
    char *real = path[0] != '\0' ? path_resolve(path) : NULL;
    bool found = real != NULL && path_is_within(real, directory);

    free(real);
    return found;
}

static bool is_needed_by_programs(const struct options *o, const char *path)
{
    bool needed = contains(path, o->db_dir) || contains(path, o->socket_dir);

    for (unsigned i = 0; !needed && i < o->n_dbs; i++) {
        needed = contains(path, o->dbs[i].path);
    }
    return needed;
}

/* Closes a directory of this user, unless its mode has one of `spared`. Returns
 * true if it is closed afterwards. */
static bool close_one(const struct options *o, const char *path, mode_t spared)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct stat st;
    bool closed = false;

    if (fd < 0) {
        return false;
    }
    if (fstat(fd, &st) == 0) {
        closed = (st.st_mode & 0077) == 0;
        if (!closed && st.st_uid == geteuid() && (st.st_mode & spared) == 0 &&
            !is_needed_by_programs(o, path) &&
            fchmod(fd, st.st_mode & 0700) == 0) {
            log_info("directory_closed", "path=%s former_mode=%o", path,
                     st.st_mode & 0777);
            closed = true;
        }
    }
    close(fd);
    return closed;
}

/* A directory of root may be one such as /srv, and only root's group could read
 * the archive of a node of root. An archive's subdirectories have never been
 * open to all, so those that are belong to something else. */
void owner_close_directory(const struct options *o, const char *path)
{
    char top[PATH_MAX], below[PATH_MAX + NAME_MAX + 2];

    if (geteuid() == 0 || realpath(path, top) == NULL ||
        folder_is_shared(top) || close_one(o, top, S_ISVTX | S_IWGRP)) {
        return;
    }
    for_each_entry (e, top, NULL) {
        if (e.name[0] != '.') {
            snprintf(below, sizeof below, "%s/%s", top, e.name);
            (void)close_one(o, below, S_ISGID | S_IRWXO);
        }
    }
}
