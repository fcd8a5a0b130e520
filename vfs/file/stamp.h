/* Notices a program that writes to the database file itself, as cp(1) does.
 *
 * While the node has a database open, only its checkpoints write to that file.
 * The WAL can hide a foreign write from every reader, so the node remembers how
 * it left the file, and a checkpoint never writes over another database. */
#ifndef VFS_FILE_STAMP_H
#define VFS_FILE_STAMP_H

#include <stdint.h>

#include "vfs/shared/db_header.h"

struct apply;

struct stamp_shape {
    int64_t size;
    uint8_t header[DB_HEADER_BYTES];
};

/* The database file as the node left it. It is part of struct apply. */
struct stamp {
    struct stamp_shape shape;
    /* While a checkpoint writes, the file is between `shape` and `planned`. */
    struct stamp_shape planned;
    int64_t modified_ns;
    bool writing;
    bool touched; /* The time had changed before the last checkpoint. */
};

enum foreign_write {
    FOREIGN_NONE,
    FOREIGN_TOUCHED,    /* Only the time differs. Pages may have changed. */
    FOREIGN_OVERWRITTEN /* The size or the header differs. */
};

/* Another thread may checkpoint or sync `a` during this call. */
enum foreign_write stamp_compare(const struct apply *a);
/* Accepts the file as it is now. */
void stamp_take(struct apply *a);

/* A checkpoint changes the file only between these two calls. It may extend or
 * truncate the file to `size`, and write `header` unless that is NULL. Both
 * return ERR_FOREIGN if the file was overwritten, and otherwise 0. */
int stamp_before_write(struct apply *a, int64_t size, const uint8_t *header);
int stamp_after_write(struct apply *a);

#endif
