/* How a program asks the node of -db-dir to reserve a name (FORMATS.md).
 *
 * The request is a datagram to DIR/.marmot. From before the request until it
 * has created the file, the program holds a read lock on one byte of DIR. The
 * node keeps the reservation while that lock exists, also across a restart. */
#ifndef VFS_SHARED_RESERVE_REQUEST_H
#define VFS_SHARED_RESERVE_REQUEST_H

#include <fcntl.h>
#include <stdint.h>

/* The relative path follows. Release 1.3.0 answers with an empty text. */
#define RESERVE_PREFIX "//"

/* This is the first byte of the answer. A reason may follow. */
enum reserve_answer {
    RESERVE_GRANTED = 'G',
    RESERVE_LOCAL = 'L', /* The cluster reserves no such name. */
    RESERVE_EXISTS = 'E',
    RESERVE_UNKNOWN = 'U',    /* The node could not tell in time. */
    RESERVE_UNAVAILABLE = 'N' /* Waiting would not help. */
};

/* The locks of uploads.h are below this offset. */
#define RESERVE_LOCKS_AT (INT64_C(1) << 62)

static inline struct flock reserve_lock_of(const char *file, short type)
{
    uint32_t hash = 0;

    for (; *file != '\0'; file++) {
        hash = hash * 31 + (unsigned char)*file;
    }
    return (struct flock){
        .l_type = type, .l_start = RESERVE_LOCKS_AT + hash, .l_len = 1};
}

#endif
