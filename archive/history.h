/* The histories in an archive: NAME/HISTORY/, each with an about.json
 * (docs/FORMATS.md, "The archive"). A history is one database in one cluster.
 * Errors leave an explanation in the storage's `why`. */
#ifndef ARCHIVE_HISTORY_H
#define ARCHIVE_HISTORY_H

#include "archive/chain.h"
#include "base/buf.h"
#include "base/limits.h"
#include "wire/file_access.h"
#include "wire/ids.h"

#define HISTORY_ID_BYTES 17
#define HISTORY_FILE_BYTES 1024

struct history {
    char name[DB_NAME_MAX + 1], id[HISTORY_ID_BYTES];
    char cluster[UUID_TEXT_BYTES]; /* It is "" if about.json is unusable. */
    /* The database had this path relative to -db-dir; or "". */
    char file[HISTORY_FILE_BYTES];
    struct file_access access; /* A private database stays private. */
    int64_t began_ms;
    int64_t ended_ms; /* It is 0 unless the database was dropped or renamed. */
    char why[16];     /* "dropped", "renamed", or "" */
    char new_name[DB_NAME_MAX + 1]; /* It is "" unless it was renamed. */
};

struct histories {
    struct history *list; /* newest first */
    size_t count;
};

bool history_id_valid(const char *text);

/* Writes NAME/HISTORY/. */
void history_directory(const struct history *h,
                       char out[LTX_CHAIN_DIRECTORY_BYTES]);

/* Reads the about.json in `directory`. Returns 0, ERR_NOT_FOUND, ERR_CORRUPT,
 * ERR_VERSION or an error of the storage. */
int history_read(struct storage *s, const char *directory, struct history *out);
int history_write(struct storage *s, const struct history *h);

/* Appends the terminated name of each subdirectory that could be a database. */
int history_names(struct storage *s, const char *directory, struct buf *out);

/* Reads the histories in `directory`, which is NAME/, or "" if the storage's
 * URL ends with the name. A history without a usable about.json is dated by its
 * first file. Free out->list with free(). */
int histories_load(struct storage *s, const char *directory,
                   struct histories *out);

#endif
