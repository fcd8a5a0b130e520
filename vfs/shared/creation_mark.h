/* The mark of an *unfinished* file, into which a program is writing the first
 * transaction of a database (FORMATS.md).
 *
 * The client library syncs the mark before it writes any page, and syncs all
 * other pages before page 1 replaces the mark. A marked file has nothing worth
 * saving: the transaction is either in the log or was never committed. */
#ifndef VFS_SHARED_CREATION_MARK_H
#define VFS_SHARED_CREATION_MARK_H

#include <string.h>

/* It ends before the size of the database, which must read as 0 meanwhile. */
#define CREATION_MARK "Marmot: being created\n"
/* A supervisor locks this byte, the first after SQLite's, while it writes the
 * pages. The program's own locks end if the program is killed. */
#define CREATION_LOCK_AT 0x40000200

static inline bool creation_mark_is_in(const void *header)
{
    return memcmp(header, CREATION_MARK, sizeof CREATION_MARK) == 0;
}

#endif
