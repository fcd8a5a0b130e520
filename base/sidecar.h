/* The names of the files that SQLite and Marmot keep beside a database. */
#ifndef BASE_SIDECAR_H
#define BASE_SIDECAR_H

#include <string.h>

#define SIDECAR_WAL "-wal"
#define SIDECAR_SHM "-shm"
#define SIDECAR_JOURNAL "-journal"
#define SIDECAR_SOCKET "-marmot" /* It marks the database as replicated. */
/* This file holds the state of the write lock. */
#define SIDECAR_SLOT "-marmot-slot"

/* Writes the path of a sidecar to `out`, and returns `out`. If the path does
 * not fit, `out` is empty: a truncated path could name the database itself. */
static inline char *sidecar_path(char *out, size_t size, const char *database,
                                 const char *suffix)
{
    out[0] = '\0';
    if (strlen(database) + strlen(suffix) < size) {
        memcpy(stpcpy(out, database), suffix, strlen(suffix) + 1);
    }
    return out;
}

#endif
