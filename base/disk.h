/* Decides whether a file system takes writes. */
#ifndef BASE_DISK_H
#define BASE_DISK_H

#include <errno.h>
#include <stdint.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* File systems refuse writes while they still report a few free blocks. */
#define DISK_FULL_BYTES (256u << 10)

/* Returns 0, -EROFS, or -ENOSPC if the calling user has no space left. A file
 * system that reports no size does not count as full. */
static inline int disk_error(const struct statvfs *fs)
{
    uint64_t blocks = geteuid() == 0 ? fs->f_bfree : fs->f_bavail;

    if ((fs->f_flag & ST_RDONLY) != 0) {
        return -EROFS;
    }
    return fs->f_blocks != 0 && blocks * fs->f_frsize < DISK_FULL_BYTES
               ? -ENOSPC
               : 0;
}

#endif
