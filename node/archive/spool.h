/* Writes an LTX file from a consistent read into an unnamed local file, so that
 * the read can end before the upload begins. It may run in any one thread. */
#ifndef NODE_ARCHIVE_SPOOL_H
#define NODE_ARCHIVE_SPOOL_H

#include "archive/storage.h"
#include "vfs/file/apply.h"
#include "wire/ltx.h"

struct spool {
    struct ltx_header header;
    struct page_reader *reader;
    uint32_t count;
    uint32_t *numbers; /* [count], ascending; NULL means pages 1 to `count`. */
    /* [count]; each page is checked against its hash. A full file may have
     * NULL, and is then checked as a whole against the header's checksum. */
    uint64_t *hashes;
    const char *directory;

    /* The results. The caller closes file.fd unless it is -1. */
    struct storage_source file;
    uint64_t sum;          /* The XOR of the hashes of the pages read. */
    uint32_t corrupt_page; /* With ERR_MISMATCH and `hashes`, the first one. */
};

/* Returns true if a file with these pages is spooled on a disk. */
bool spool_is_large(uint32_t pages, uint32_t page_size);

/* `s` is used only for cancellation and for the reason of a failure. */
int spool_write(struct spool *spool, struct storage *s);

#endif
