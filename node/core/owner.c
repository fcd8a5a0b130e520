#include "node/core/owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"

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
    DIR *dir = geteuid() == 0 ? opendir(folder) : NULL;
    const struct dirent *entry;
    struct stat owner;

    if (dir == NULL) {
        return;
    }
    if (fstat(dirfd(dir), &owner) == 0 && owner.st_uid != 0) {
        while ((entry = readdir(dir)) != NULL) {
            give_file(dirfd(dir), entry->d_name, &owner);
        }
    }
    closedir(dir);
}

/* A Raft directory that was derived from -db-dir is missing together with it,
 * so it cannot show that the node has run before. */
static bool is_first_start(const struct options *o)
{
    char store[PATH_MAX + 16];

    snprintf(store, sizeof store, "%s/store.db", o->raft_path);
    return o->raft_path_given && access(store, F_OK) != 0 && errno == ENOENT;
}

/* Applications create databases there through the directory's group. */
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
    (void)fchmod(fd, S_ISGID | 0770);
    close(fd);
    (void)folder_sync_of(o->db_dir);
    log_info("db_dir_created", "path=%s", o->db_dir);
}
