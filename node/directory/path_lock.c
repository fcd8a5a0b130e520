/* Each lock is a byte of the directory, because programs can delete the files
 * in it, and may use flock() on the directory themselves. */
#include "node/directory/path_lock.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "vfs/shared/path.h"

/* A directory allows only shared locks. Each node takes its lock before it
 * looks for another, so two nodes cannot both miss each other. */
static bool is_contended(int directory, const char *name)
{
    struct flock byte = {
        .l_type = F_RDLCK,
        .l_whence = SEEK_SET,
        .l_start = (off_t)(XXH3_64bits(name, strlen(name)) >> 2),
        .l_len = 1};

    (void)fcntl(directory, F_OFD_SETLK, &byte);
    byte.l_type = F_WRLCK;
    return fcntl(directory, F_OFD_GETLK, &byte) == 0 && byte.l_type != F_UNLCK;
}

static int open_directory(const char *path)
{
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Consecutive files of one directory share a descriptor. */
static const char *lock_files(const struct options *o)
{
    const char *contended = NULL;
    char *directory = NULL;
    int fd = -1;

    for (unsigned i = 0; contended == NULL && i < o->n_dbs; i++) {
        char *path = path_resolve(o->dbs[i].path);
        char *slash = path != NULL ? strrchr(path, '/') : NULL;

        if (slash == NULL) {
            free(path);
            continue;
        }
        *slash = '\0';
        if (directory == NULL || strcmp(directory, path) != 0) {
            fd = open_directory(slash == path ? "/" : path);
        }
        if (fd >= 0 && is_contended(fd, slash + 1)) {
            contended = o->dbs[i].path;
        }
        free(directory);
        directory = path;
    }
    free(directory);
    return contended;
}

const char *path_lock_all(const struct options *o)
{
    int fd = o->db_dir[0] != '\0' ? open_directory(o->db_dir) : -1;

    if (fd >= 0 && is_contended(fd, ".")) {
        return o->db_dir;
    }
    return o->socket_dir[0] != '\0' ? lock_files(o) : NULL;
}
