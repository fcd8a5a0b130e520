#include "node/directory/location.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/probe.h"
#include "node/catalog/attach.h"
#include "node/catalog/db_group.h"
#include "node/core/group_state.h"
#include "node/directory/folder_attach.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/rights.h"

const char *location_relative(const struct node *n, const char *path)
{
    return n->folder != NULL ? path_below(path, n->folder->root) : NULL;
}

const char *location_of(const struct node *n, const struct database *db)
{
    return database_is_of_directory(db) ? location_relative(n, db->path) : NULL;
}

struct database *location_database(const struct node *n, const char *file)
{
    return folder_database_of(n->folder, file);
}

const struct machine_db *location_owner(const struct node *n, const char *path)
{
    const char *file = location_relative(n, path);
    const struct machine_db *m = NULL;

    for (unsigned i = 0; file != NULL && m == NULL && i < n->options->shards;
         i++) {
        m = machine_find_path(&n->group[i].machine, file);
    }
    return m;
}

static bool resolve_catalog_path(const struct node *n,
                                 const struct database *db, char out[PATH_MAX])
{
    char given[FOLDER_PATH_BYTES];

    folder_path_of(n->folder, db->m->path, given);
    return attach_path(given, out) != -ENAMETOOLONG;
}

bool location_is_outdated(const struct node *n, const struct database *db)
{
    char path[PATH_MAX];
    const char *now;

    if (!database_is_of_directory(db)) {
        return false;
    }
    if (db->m == NULL) {
        return location_owner(n, db->path) != NULL;
    }
    now = db->m->path[0] != '\0' ? location_relative(n, db->path) : NULL;
    return now != NULL && strcmp(now, db->m->path) != 0 &&
           (!resolve_catalog_path(n, db, path) || strcmp(path, db->path) != 0);
}

/* A log that is being replayed may give outdated paths. */
bool location_differs(const struct node *n, const struct database *db,
                      char out[PATH_MAX])
{
    return db->m != NULL && location_is_outdated(n, db) && db->limbo == NULL &&
           db_group_all_read(n) && !copy_is_leaving(db) &&
           folder_name_refusal(n->folder, db->m->path) == NULL &&
           resolve_catalog_path(n, db, out);
}

void location_expect(struct node *n, const char *file)
{
    if (n->folder != NULL && n->options->subdirs_local &&
        strchr(file, '/') != NULL) {
        n->folder->needs_subdirs = true;
    }
}

bool location_make_directory(const char *path, const struct stat *like)
{
    int fd = mkdir(path, 0700) == 0
                 ? open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
                 : -1;

    if (fd >= 0) {
        (void)rights_give(fd, like, like->st_mode & 0777);
        (void)fchmod(fd, like->st_mode & 07777);
        close(fd);
        (void)folder_sync_of(path);
    }
    return fd >= 0;
}

void location_make_parents(const struct node *n, const char *path)
{
    const char *file = location_relative(n, path);
    char parent[PATH_MAX];
    struct stat like;

    if (file == NULL || stat(n->folder->root, &like) != 0) {
        return;
    }
    for (const char *slash = strchr(file, '/'); slash != NULL;
         slash = strchr(slash + 1, '/')) {
        snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
        (void)location_make_directory(parent, &like);
        managed_mark_directory(parent, true);
    }
}

int location_check_writable(const char *path)
{
    char directory[PATH_MAX];

    return access(path_directory(path, directory), W_OK | X_OK) == 0 ? 0
                                                                     : -errno;
}

static bool find_subdirectory(const struct node *n, const char *directory,
                              char path[FOLDER_PATH_BYTES])
{
    if (n->folder == NULL || n->options->subdirs_local ||
        folder_name_refusal(n->folder, directory) != NULL) {
        return false;
    }
    folder_path_of(n->folder, directory, path);
    return true;
}

void location_directory_removed(struct node *n, const char *directory)
{
    struct file_message m = {.kind = FILE_MESSAGE_RMDIR};
    char path[FOLDER_PATH_BYTES];

    if (n->env.replica || strlen(directory) >= sizeof m.path ||
        !find_subdirectory(n, directory, path) ||
        probe_path(path) != ERR_NOT_FOUND) {
        return;
    }
    memcpy(m.path, directory, strlen(directory));
    for (unsigned i = 0; i < n->n_members; i++) {
        (void)folder_peers_send(n, n->members[i].id, &m);
    }
}

void location_remove_directory(const struct node *n, const char *directory)
{
    char path[FOLDER_PATH_BYTES], real[PATH_MAX];

    if (find_subdirectory(n, directory, path) && realpath(path, real) != NULL &&
        strcmp(path, real) == 0 && leftovers_clear(path) && rmdir(path) == 0) {
        log_info("directory_removed", "path=%s", path);
    }
}
