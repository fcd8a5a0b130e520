/* The import of an archived database into a vacant path or a blank file.
 *
 * The pages stay exactly as they were archived, so that all nodes get the same
 * file. Their checksums decide whether it is usable. SQLite's integrity check
 * does not run, because a recovery must return whatever the cluster held.
 *
 * The functions block. They return 0, or an error with the reason in the
 * storage's `why`. */
#ifndef NODE_ARCHIVE_DOWNLOAD_H
#define NODE_ARCHIVE_DOWNLOAD_H

#include <limits.h>
#include <stdatomic.h>

#include "archive/index.h"
#include "archive/rebuild.h"
#include "import/import_source.h"
#include "node/archive/stamps.h"
#include "vfs/shared/db_header.h"

struct download {
    /* The caller sets these fields, and zeroes the others. */
    struct storage *storage;
    const struct index_row *row;
    char path[PATH_MAX];
    bool replaces; /* A database at the path is saved and replaced. */

    char saved[PATH_MAX]; /* This names the saved database, or is empty. */
    atomic_uint percent;  /* Any thread may read it. */
    struct rebuild_result content;
    /* Each page has the last point of its file, minus 1. The caller closes
     * them. */
    struct stamps stamps;
    /* RESULT_UNKNOWN means that the file is at the path, but its last sync has
     * failed. */
    enum import_result result;

    struct image_writer *writer;
    uint8_t header[DB_HEADER_BYTES];
};

/* Writes the history's newest state to a private file, validates it, and sets
 * `content`. If it succeeds, download_install() must follow. */
int download_read(struct download *d);

/* Puts that file at the path, and sets `result`. */
int download_install(struct download *d);

#endif
