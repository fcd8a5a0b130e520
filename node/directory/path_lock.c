/* Each lock is a byte of the directory, because programs can delete the files
 * in it, and may use flock() on the directory themselves. */
#include "node/directory/path_lock.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/inode.h"
#include "base/out_of_memory.h"
#include "base/path.h"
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

/* A lock belongs to its descriptor, and would conflict with a second descriptor
 * of this process. So each directory is opened once, and stays open. */
static int open_directory(const char *path)
{
    static struct held {
        struct held *next;
        struct stat st;
        int fd;
    } * all;
    struct held found = {.next = all};

    if (stat(path, &found.st) != 0) {
        return -1;
    }
    for (const struct held *h = all; h != NULL; h = h->next) {
        if (inode_equal(&h->st, &found.st)) {
            return h->fd;
        }
    }
    found.fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (found.fd >= 0) {
        all = must_alloc(sizeof *all);
        *all = found;
    }
    return found.fd;
}

static bool lock(const char *directory, const char *name)
{
    int fd = open_directory(directory);

    return fd < 0 || !is_contended(fd, name);
}

bool path_lock_file(const struct options *o, const char *given)
{
    char *path = o->socket_dir[0] != '\0' ? path_resolve(given) : NULL;
    char directory[PATH_MAX];
    bool is_own = path == NULL || strchr(path, '/') == NULL ||
                  lock(path_directory(path, directory), path_name(path));

    free(path);
    return is_own;
}

bool path_lock_directory(const struct options *o)
{
    return o->db_dir[0] == '\0' || lock(o->db_dir, ".");
}

const char *path_lock_all(const struct options *o)
{
    if (!path_lock_directory(o)) {
        return o->db_dir;
    }
    for (unsigned i = 0; i < o->n_dbs; i++) {
        if (!path_lock_file(o, o->dbs[i].path)) {
            return o->dbs[i].path;
        }
    }
    return NULL;
}
