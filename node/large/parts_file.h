/* The file in the Raft directory that holds the parts of a large transaction.
 *
 * It is a series of records, each with a length, a hash and one ENTRY_PART
 * (FORMATS.md). Its name has the id of the transaction, and ends with ".new"
 * until the whole file is synced. These functions block, and return 0 or a
 * negative error. */
#ifndef NODE_LARGE_PARTS_FILE_H
#define NODE_LARGE_PARTS_FILE_H

#include <limits.h>

#include "base/payload.h"
#include "wire/parts_message.h"

#define PARTS_PATH_BYTES (PATH_MAX + 96)

struct parts_file {
    const char *directory;
    struct parts_id id;
    /* One thread at a time may write, and owns these two. */
    uint64_t end, synced;
};

/* Returns `out`. */
char *parts_file_path(const struct parts_file *f, bool is_complete,
                      char out[PARTS_PATH_BYTES]);
/* Returns false if `name` is not that of a parts file. */
bool parts_file_parse_name(const char *name, struct parts_id *id,
                           bool *is_complete);

/* Appends a part as a new record, or else bytes of another node's file. Fails
 * with -ENOSPC before the disk is so full that the Raft log would stop. */
int parts_file_append(struct parts_file *f, struct piece bytes, bool is_part);
/* Makes the file durable under its final name. */
int parts_file_finish(struct parts_file *f);

/* Reads `len` bytes that have been written. Any thread may call it. */
int parts_file_read(const struct parts_file *f, uint64_t offset, void *out,
                    size_t len);
/* Maps a complete file, and sets the `count` parts in it. Returns ERR_CORRUPT
 * unless it has exactly those. The caller owns a reference to *mapping. */
int parts_file_load(const struct parts_file *f, struct piece *parts,
                    uint32_t count, struct payload **mapping);

/* Deletes all parts files of a node that is not running. */
void parts_file_remove_all(const char *directory);

#endif
