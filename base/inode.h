/* Tells whether two names or descriptors lead to the same file. An inode number
 * is unique only on its device. No function opens a file. */
#ifndef BASE_INODE_H
#define BASE_INODE_H

#include <sys/stat.h>

static inline bool inode_is(const struct stat *st, dev_t device, ino_t inode)
{
    return st->st_dev == device && st->st_ino == inode;
}

static inline bool inode_equal(const struct stat *a, const struct stat *b)
{
    return inode_is(a, b->st_dev, b->st_ino);
}

/* Returns true if `path` leads to the file of `st`. A failed check gives false,
 * so use base/probe.h if false would start a repair. */
static inline bool inode_is_at(const struct stat *st, const char *path)
{
    struct stat found;

    return stat(path, &found) == 0 && inode_equal(&found, st);
}

#endif
