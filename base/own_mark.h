/* The extended attribute that distinguishes Marmot's own files and directories
 * from a user's with the same names. Needs only libc.
 *
 * Raft directories, archives, saved copies and unfinished backups have it,
 * unless version 1.1.0 or earlier has written them. The mark stays with a file
 * that a user renames, so it counts only together with the name. */
#ifndef BASE_OWN_MARK_H
#define BASE_OWN_MARK_H

#include <errno.h>
#include <stddef.h>
#include <sys/xattr.h>

#define OWN_MARK_ATTRIBUTE "user.marmot.own"

enum own_mark {
    OWN_MARK_ABSENT,
    OWN_MARK_PRESENT,
    OWN_MARK_UNKNOWN /* The lookup failed, or there are no such attributes. */
};

static inline enum own_mark own_mark_get(const char *path)
{
    if (getxattr(path, OWN_MARK_ATTRIBUTE, NULL, 0) >= 0) {
        return OWN_MARK_PRESENT;
    }
    return errno == ENODATA ? OWN_MARK_ABSENT : OWN_MARK_UNKNOWN;
}

static inline void own_mark_set(const char *path)
{
    (void)setxattr(path, OWN_MARK_ATTRIBUTE, "1", 1, XATTR_CREATE);
}

static inline void own_mark_remove(const char *path)
{
    (void)removexattr(path, OWN_MARK_ATTRIBUTE);
}

#endif
