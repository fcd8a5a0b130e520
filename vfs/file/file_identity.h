/* The identity of a file, which stays the same when the file is renamed. */
#ifndef VFS_FILE_IDENTITY_H
#define VFS_FILE_IDENTITY_H

#include <sys/types.h>

struct file_identity {
    dev_t device;
    ino_t inode;
};

#endif
