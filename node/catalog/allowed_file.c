#include "node/catalog/allowed_file.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "node/copy/found_file.h"
#include "node/core/catalog.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/slot_word.h"

/* Behind a database's name: files of SQLite and of ours. */
static const char *const beside[] = {SIDECAR_WAL, SIDECAR_SHM, SIDECAR_JOURNAL,
                                     SIDECAR_SOCKET, SIDECAR_SLOT};

bool allowed_is_store(const struct node *n, const char *path)
{
    char store[PATH_MAX + 16], real[PATH_MAX];

    snprintf(store, sizeof store, "%s/store.db", n->options->raft_path);
    return realpath(store, real) != NULL && strcmp(real, path) == 0;
}

/* Logs, lists and commands have one path a line. */
static bool is_printable(const char *path)
{
    for (; *path != '\0'; path++) {
        if ((unsigned char)*path < ' ' || *path == 127) {
            return false;
        }
    }
    return true;
}

/* Returns a database that has `path` as one of its side files, or whose path is
 * a side file of `path`. */
static const struct database *neighbour(const struct node *n, const char *path)
{
    const struct database *db = NULL;
    size_t len = strlen(path);
    char other[PATH_MAX + 16];

    for (size_t i = 0; db == NULL && i < sizeof beside / sizeof *beside; i++) {
        size_t suffix = strlen(beside[i]);
        snprintf(other, sizeof other, "%s%s", path, beside[i]);
        db = catalog_find_path(n, other);
        if (db == NULL && len > suffix &&
            strcmp(path + len - suffix, beside[i]) == 0) {
            other[len - suffix] = '\0';
            db = catalog_find_path(n, other);
        }
    }
    return db;
}

int allowed_file(const struct node *n, const char *path, char *why, size_t size)
{
    const struct database *other = catalog_find_path(n, path);

    if (!is_printable(path)) {
        snprintf(why, size,
                 "the path contains a line break or another control character. "
                 "Rename the directory or the file");
        return ERR_MISMATCH;
    }
    if (other != NULL) {
        snprintf(why, size, "%s is database %s already", path, other->name);
        return ERR_MISMATCH;
    }
    other = neighbour(n, path);
    if (other != NULL) {
        snprintf(why, size,
                 "%s and %s of database %s cannot both be databases, because "
                 "SQLite needs one of these names for a file of the other",
                 path, other->path, other->name);
        return ERR_MISMATCH;
    }
    return 0;
}

/* Counts the names PATH.before-marmot-* of `file`, which is at the absolute
 * `path`. A crash between saving a file and replacing it leaves such a link. */
static nlink_t count_saved_links(const char *path, const struct stat *file)
{
    const char *base = strrchr(path, '/') + 1;
    char prefix[PATH_MAX + sizeof SAVED_REPLACED_INFIX];
    char other[PATH_MAX + NAME_MAX + 1];
    int directory_len = (int)(base - path);
    const struct dirent *entry;
    nlink_t count = 0;
    DIR *dir;

    snprintf(prefix, sizeof prefix, "%s" SAVED_REPLACED_INFIX, base);
    snprintf(other, sizeof other, "%.*s", directory_len, path);
    dir = opendir(other);
    if (dir == NULL) {
        return 0;
    }
    while ((entry = readdir(dir)) != NULL) {
        struct stat st;

        snprintf(other, sizeof other, "%.*s%s", directory_len, path,
                 entry->d_name);
        if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
            lstat(other, &st) == 0 && st.st_dev == file->st_dev &&
            st.st_ino == file->st_ino) {
            count++;
        }
    }
    closedir(dir);
    return count;
}

/* SQLite looks for the -wal beside the name by which it was opened: through
 * another one a program would write past everybody. A file that was kept before
 * is kept on; copies made by links are not worth an outage. */
int allowed_new_file(const struct node *n, const char *path, char *why,
                     size_t size)
{
    struct stat st;
    int rv = probe_stat(path, &st);

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        snprintf(why, size, "%s: %s", path, err_str(rv));
        return rv;
    }
    if (!node_is_follower(n) &&
        found_file_check_follower(path, why, size) != 0) {
        return ERR_MISMATCH;
    }
    if (rv != 0 || !S_ISREG(st.st_mode) || st.st_nlink == 1 ||
        st.st_nlink == count_saved_links(path, &st) +
                           (image_is_linked(path, &st) ? 2 : 1)) {
        return 0;
    }
    snprintf(why, size,
             "%s has %lu names (hard links), and writes through another name "
             "would not be replicated. Copy the file with cp, and replace it "
             "with the copy",
             path, (unsigned long)st.st_nlink);
    return ERR_MISMATCH;
}
