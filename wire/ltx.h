/* LTX version 3, the file format of Litestream 0.5 and of the archive
 * (FORMATS.md, "The archive"). Pure functions over bytes.
 *
 * A file holds the last image of each page that the transactions `first` to
 * `last` wrote, in ascending order. A file whose `first` is 1 is a full file:
 * it holds every page. No file holds SQLite's lock page. */
#ifndef WIRE_LTX_H
#define WIRE_LTX_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

#define LTX_HEADER_BYTES 100u
/* The reader makes progress whenever it is given this many bytes. */
#define LTX_ITEM_BYTES_MAX (80u << 10)
#define LTX_NAME_BYTES 38 /* FIRST-LAST.ltx and a terminator */

struct ltx_header {
    uint32_t page_size;
    uint32_t pages; /* The database has this size after the file is applied. */
    uint64_t first, last;
    int64_t time_ms; /* since 1970 */
    uint64_t node;   /* The archive stores the database's checksum here. */

    /* Litestream describes its WAL in the remaining fields, and ignores them in
     * a restore. They are 0 in the files of Marmot 0.9.0 and earlier. */
    /* After this time, the previous state is too old to stand for the database.
     */
    int64_t due_ms;
    uint64_t offset; /* The file ends with the txid last - offset - 1. */
    uint32_t step; /* The previous file ends at last - step; or 0 if unknown. */
    uint32_t writer; /* It stands for the cluster. */
};

/* Returns 0, ERR_CORRUPT, or ERR_VERSION for an unknown flag. */
int ltx_header_decode(const uint8_t bytes[LTX_HEADER_BYTES],
                      struct ltx_header *out);

uint32_t ltx_lock_page(uint32_t page_size);

void ltx_name(uint64_t first, uint64_t last, char out[LTX_NAME_BYTES]);
/* Returns what follows FIRST-LAST.ltx in `name`, or NULL for another name. */
const char *ltx_name_parse(const char *name, uint64_t *first, uint64_t *last);

/* ---- writing ---- */

/* The functions append to `out`, which the caller may empty between calls. They
 * return 0 or an error of struct buf. */
struct ltx_writer {
    struct ltx_header header;
    uint64_t crc, offset;
    uint32_t previous; /* This page was written last. */
    struct buf index;
};

int ltx_write_header(struct ltx_writer *w, const struct ltx_header *header,
                     struct buf *out);
/* Page numbers must ascend. The lock page is skipped. */
int ltx_write_page(struct ltx_writer *w, uint32_t number, const uint8_t *image,
                   struct buf *out);
int ltx_write_end(struct ltx_writer *w, struct buf *out);
void ltx_writer_close(struct ltx_writer *w);

/* ---- reading ---- */

enum ltx_item { LTX_HEADER, LTX_PAGE, LTX_OTHER, LTX_END };

/* Initialize it with zeros. */
struct ltx_reader {
    enum {
        LTX_AT_HEADER,
        LTX_AT_PAGES,
        LTX_AT_INDEX,
        LTX_AT_TRAILER,
        LTX_AT_END
    } at;
    struct ltx_header header;
    uint32_t number; /* This page was read last. */
    uint64_t crc;
};

/* Reads the item at the start of `bytes` and sets *used to its length.
 *
 * Returns the enum ltx_item. For LTX_PAGE, `image` holds page r->number; it
 * must have space for a page once the header has been read. Pages are verified
 * only when LTX_END is returned. Returns ERR_SHORT if the item is incomplete,
 * and ERR_CORRUPT or ERR_VERSION if the file is unusable. */
int ltx_read(struct ltx_reader *r, const uint8_t *bytes, size_t len,
             uint8_t *image, size_t *used);

#endif
