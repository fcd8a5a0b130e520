/* The first two steps of every import: read the source into a private file, and
 * validate that file. The commands and the node (node/import/) share them.
 *
 * The functions return 0, ERR_CORRUPT or ERR_MISMATCH if the content is
 * unusable, and otherwise ERR_IO. `why` completes the sentence "FILE ...". */
#ifndef IMPORT_SOURCE_H
#define IMPORT_SOURCE_H

#include <stddef.h>
#include <stdint.h>

#include "import/copy_database.h"

/* A file with this suffix beside the source of a staged restore has the hashes
 * of its pages (docs/internals/FORMATS.md). */
#define IMPORT_HASHES_SUFFIX ".hashes"

#define GZIP_MAGIC "\x1f\x8b"

/* Whether an import has given the database its new content. */
enum import_result { RESULT_NOT_DONE, RESULT_DONE, RESULT_UNKNOWN };

struct import_source {
    /* This is a database or an SQL dump, either of which may be compressed with
     * gzip. It may be a pipe, or "-" for the standard input. */
    const char *file;
    uint32_t page_size; /* The target has this page size; 0 if none. */
    struct copy_progress progress;
    bool is_named; /* `file` is opened by import/named_file.h. */
    /* For a dump, this receives the mask of sql_dump_end(). It may be NULL. */
    unsigned *omitted;
};

struct import_content {
    uint32_t page_size, pages;
    bool encrypted;
};

/* Writes the database to `path`, which the caller removes after a failure. */
int import_source_read(const struct import_source *s, const char *path,
                       char *why, size_t size);

/* Checks the private file at `path` for a target with `page_size`, which may be
 * 0. The file then has exactly its pages, and the header of WAL mode. */
int import_validate(const char *path, uint32_t page_size,
                    struct import_content *out, char *why, size_t size);

/* Checks that a file of `bytes` with this header is a complete database. */
int import_check_header(const uint8_t *header, uint64_t bytes,
                        struct import_content *c, char *why, size_t size);

/* The page size of a database cannot change once it has one. */
int import_check_page_size(uint32_t of_file, uint32_t of_database, char *why,
                           size_t size);

#endif
