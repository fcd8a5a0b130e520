/* An LTX file has four sections:
 *
 * 1. A header of 100 bytes.
 * 2. The pages. Each has its number, flags, and its image as a length and an
 *    LZ4 block. Older Litestream files have an LZ4 frame instead. Six zero
 *    bytes end the section.
 * 3. An index with the number, offset and size of each page, as varints. A zero
 *    byte ends it.
 * 4. A trailer with the index's length, a database checksum that Marmot leaves
 *    zero, and the file's CRC-64.
 *
 * The CRC covers each page uncompressed, and every other byte before the CRC as
 * it is stored. The reader is a state machine that takes one item for each
 * call, so a file can be decoded as it arrives. It checks that the pages ascend
 * and that a full file has them all, and uses the index only for the CRC. */
#include "wire/ltx.h"

#include <assert.h>
#include <inttypes.h>
#include <lz4.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/crc64.h"
#include "wire/page.h"

#define FLAG_NO_CHECKSUM 2u /* LTX's own database checksums are absent. */
#define PAGE_FLAG_SIZE 1u   /* A length and an LZ4 block follow. */
#define PAGE_HEADER_BYTES 6u
#define BLOCK_HEADER_BYTES 10u
#define BLOCK_BYTES_MAX LZ4_COMPRESSBOUND(PAGE_SIZE_MAX)
#define TRAILER_BYTES 24u /* index length, database checksum, CRC */
#define VARINT_BYTES_MAX 10u
#define CRC_FLAG (UINT64_C(1) << 63)

#define FRAME_MAGIC 0x184d2204u
#define FRAME_BLOCK_CHECKSUM 0x10u
#define FRAME_CONTENT_SIZE 0x08u
#define FRAME_CONTENT_CHECKSUM 0x04u
#define FRAME_BLOCK_RAW 0x80000000u

static const uint8_t magic[4] = {'L', 'T', 'X', '1'};

static uint64_t read_be64(const uint8_t *p)
{
    return (uint64_t)get_be32(p) << 32 | get_be32(p + 4);
}

static void write_be64(uint8_t *p, uint64_t v)
{
    put_be32(p, (uint32_t)(v >> 32));
    put_be32(p + 4, (uint32_t)v);
}

uint32_t ltx_lock_page(uint32_t page_size)
{
    return 0x40000000u / page_size + 1;
}

int ltx_header_decode(const uint8_t bytes[LTX_HEADER_BYTES],
                      struct ltx_header *out)
{
    struct ltx_header h = {.page_size = get_be32(bytes + 8),
                           .pages = get_be32(bytes + 12),
                           .first = read_be64(bytes + 16),
                           .last = read_be64(bytes + 24),
                           .time_ms = (int64_t)read_be64(bytes + 32),
                           .node = read_be64(bytes + 72)};

    if (memcmp(bytes, magic, sizeof magic) != 0 ||
        !page_size_valid(h.page_size) || h.pages > PAGE_NUMBER_MAX ||
        h.first == 0 || h.first > h.last || h.time_ms < 0) {
        return ERR_CORRUPT;
    }
    if ((get_be32(bytes + 4) & ~FLAG_NO_CHECKSUM) != 0) {
        return ERR_VERSION;
    }
    if (h.node != 0) {
        h.due_ms = (int64_t)(read_be64(bytes + 48) & INT64_MAX);
        h.offset = read_be64(bytes + 56);
        h.step = get_be32(bytes + 64);
        h.writer = get_be32(bytes + 68);
    }
    *out = h;
    return 0;
}

void ltx_name(uint64_t first, uint64_t last, char out[LTX_NAME_BYTES])
{
    snprintf(out, LTX_NAME_BYTES, "%016" PRIx64 "-%016" PRIx64 ".ltx", first,
             last);
}

const char *ltx_name_parse(const char *name, uint64_t *first, uint64_t *last)
{
    static const char hex[] = "0123456789abcdef";

    if (strspn(name, hex) != 16 || name[16] != '-' ||
        strspn(name + 17, hex) != 16 || strncmp(name + 33, ".ltx", 4) != 0) {
        return NULL;
    }
    *first = strtoull(name, NULL, 16);
    *last = strtoull(name + 17, NULL, 16);
    return *first > 0 && *first <= *last && *last <= INT64_MAX ? name + 37
                                                               : NULL;
}

/* ---- writing ------------------------------------------------------------- */

static int emit(struct ltx_writer *w, const void *bytes, size_t len,
                struct buf *out)
{
    w->crc = crc64_iso(w->crc, bytes, len);
    w->offset += len;
    return buf_append(out, bytes, len);
}

static void append_varint(struct buf *out, uint64_t v)
{
    uint8_t bytes[VARINT_BYTES_MAX];
    size_t len = 0;

    for (; v > 127; v >>= 7) {
        bytes[len++] = (uint8_t)(v | 128);
    }
    bytes[len++] = (uint8_t)v;
    (void)buf_append(out, bytes, len);
}

int ltx_write_header(struct ltx_writer *w, const struct ltx_header *header,
                     struct buf *out)
{
    uint8_t bytes[LTX_HEADER_BYTES] = {0};

    assert(page_size_valid(header->page_size));
    assert(header->first > 0 && header->first <= header->last);
    *w = (struct ltx_writer){.header = *header};
    buf_init(&w->index, SIZE_MAX / 2);
    memcpy(bytes, magic, sizeof magic);
    put_be32(bytes + 4, FLAG_NO_CHECKSUM);
    put_be32(bytes + 8, header->page_size);
    put_be32(bytes + 12, header->pages);
    write_be64(bytes + 16, header->first);
    write_be64(bytes + 24, header->last);
    write_be64(bytes + 32, (uint64_t)header->time_ms);
    write_be64(bytes + 48, (uint64_t)header->due_ms);
    write_be64(bytes + 56, header->offset);
    put_be32(bytes + 64, header->step);
    put_be32(bytes + 68, header->writer);
    write_be64(bytes + 72, header->node);
    return emit(w, bytes, sizeof bytes, out);
}

int ltx_write_page(struct ltx_writer *w, uint32_t number, const uint8_t *image,
                   struct buf *out)
{
    int size = (int)w->header.page_size, bound = LZ4_compressBound(size), len;
    uint8_t *p;
    size_t total;

    assert(number > w->previous && number <= w->header.pages);
    w->previous = number;
    if (number == ltx_lock_page(w->header.page_size)) {
        return 0;
    }
    p = buf_room(out, BLOCK_HEADER_BYTES + (size_t)bound);
    if (p == NULL) {
        return out->err;
    }
    len = LZ4_compress_default((const char *)image,
                               (char *)p + BLOCK_HEADER_BYTES, size, bound);
    assert(len > 0);
    put_be32(p, number);
    p[4] = 0;
    p[5] = PAGE_FLAG_SIZE;
    put_be32(p + PAGE_HEADER_BYTES, (uint32_t)len);
    w->crc = crc64_iso(w->crc, p, BLOCK_HEADER_BYTES);
    w->crc = crc64_iso(w->crc, image, w->header.page_size);
    total = BLOCK_HEADER_BYTES + (size_t)len;
    buf_added(out, total);
    append_varint(&w->index, number);
    append_varint(&w->index, w->offset);
    append_varint(&w->index, total);
    w->offset += total;
    return w->index.err;
}

int ltx_write_end(struct ltx_writer *w, struct buf *out)
{
    uint8_t bytes[TRAILER_BYTES] = {0};

    append_varint(&w->index, 0);
    if (w->index.err != 0) {
        return w->index.err;
    }
    (void)emit(w, bytes, PAGE_HEADER_BYTES, out);
    (void)emit(w, w->index.data, w->index.len, out);
    write_be64(bytes, w->index.len);
    (void)emit(w, bytes, 16, out);
    write_be64(bytes, w->crc | CRC_FLAG);
    return buf_append(out, bytes, 8);
}

void ltx_writer_close(struct ltx_writer *w)
{
    buf_close(&w->index);
}

/* ---- reading ------------------------------------------------------------- */

static bool unpack_block(const uint8_t *block, uint32_t len, uint8_t *image,
                         uint32_t page_size)
{
    return LZ4_decompress_safe((const char *)block, (char *)image, (int)len,
                               (int)page_size) == (int)page_size;
}

/* The next two functions return the bytes that they used, or an error. */
static long read_block(const uint8_t *p, size_t len, uint8_t *image,
                       uint32_t page_size)
{
    uint32_t size;

    if (len < 4) {
        return ERR_SHORT;
    }
    size = get_be32(p);
    if (size > BLOCK_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    if (len - 4 < size) {
        return ERR_SHORT;
    }
    return unpack_block(p + 4, size, image, page_size) ? 4 + (long)size
                                                       : ERR_CORRUPT;
}

/* Litestream up to 0.5.15 stores a page as an LZ4 frame. A page always fits in
 * one block of a frame, and the file's CRC makes the frame's checksums
 * redundant. */
static long read_frame(const uint8_t *p, size_t len, uint8_t *image,
                       uint32_t page_size)
{
    size_t block, mark, end;
    uint32_t word, size;

    if (len < 7) {
        return ERR_SHORT;
    }
    if (get_le32(p) != FRAME_MAGIC) {
        return ERR_CORRUPT;
    }
    block = p[4] & FRAME_CONTENT_SIZE ? 19 : 11;
    if (len < block) {
        return ERR_SHORT;
    }
    word = get_le32(p + block - 4);
    size = word & ~FRAME_BLOCK_RAW;
    if (size > BLOCK_BYTES_MAX || (word != size && size != page_size)) {
        return ERR_CORRUPT;
    }
    mark = block + size + (p[4] & FRAME_BLOCK_CHECKSUM ? 4 : 0);
    end = mark + (p[4] & FRAME_CONTENT_CHECKSUM ? 8 : 4);
    if (len < end) {
        return ERR_SHORT;
    }
    if (word != size) {
        memcpy(image, p + block, size);
    } else if (!unpack_block(p + block, size, image, page_size)) {
        return ERR_CORRUPT;
    }
    return get_le32(p + mark) == 0 ? (long)end : ERR_CORRUPT;
}

/* Returns the page that must come next in a full file. */
static uint64_t next_of_full(const struct ltx_reader *r)
{
    uint64_t next = (uint64_t)r->number + 1;

    return next == ltx_lock_page(r->header.page_size) ? next + 1 : next;
}

static int end_pages(struct ltx_reader *r, const uint8_t *bytes, size_t *used)
{
    if (r->header.first == 1 && next_of_full(r) <= r->header.pages) {
        return ERR_CORRUPT;
    }
    r->crc = crc64_iso(r->crc, bytes, PAGE_HEADER_BYTES);
    r->at = LTX_AT_INDEX;
    *used = PAGE_HEADER_BYTES;
    return LTX_OTHER;
}

static int read_page(struct ltx_reader *r, const uint8_t *bytes, size_t len,
                     uint8_t *image, size_t *used)
{
    const struct ltx_header *h = &r->header;
    uint32_t number, flags;
    long taken;

    if (len < PAGE_HEADER_BYTES) {
        return ERR_SHORT;
    }
    number = get_be32(bytes);
    flags = get_be16(bytes + 4);
    if (number == 0 && flags == 0) {
        return end_pages(r, bytes, used);
    }
    if (flags > PAGE_FLAG_SIZE || number <= r->number || number > h->pages ||
        number == ltx_lock_page(h->page_size) ||
        (h->first == 1 && number != next_of_full(r))) {
        return ERR_CORRUPT;
    }
    taken = (flags ? read_block : read_frame)(bytes + PAGE_HEADER_BYTES,
                                              len - PAGE_HEADER_BYTES, image,
                                              h->page_size);
    if (taken < 0) {
        return (int)taken;
    }
    r->crc = crc64_iso(r->crc, bytes,
                       flags ? BLOCK_HEADER_BYTES : PAGE_HEADER_BYTES);
    r->crc = crc64_iso(r->crc, image, h->page_size);
    r->number = number;
    *used = PAGE_HEADER_BYTES + (size_t)taken;
    return LTX_PAGE;
}

/* An entry is three varints. A zero byte ends the index. */
static int skip_index_entry(struct ltx_reader *r, const uint8_t *bytes,
                            size_t len, size_t *used)
{
    size_t at = 0;

    if (len > 0 && bytes[0] == 0) {
        r->at = LTX_AT_TRAILER;
        at = 1;
    }
    for (int left = at == 0 ? 3 : 0; left > 0; at++) {
        if (at == 3 * (size_t)VARINT_BYTES_MAX) {
            return ERR_CORRUPT;
        }
        if (at == len) {
            return ERR_SHORT;
        }
        left -= bytes[at] < 128;
    }
    r->crc = crc64_iso(r->crc, bytes, at);
    *used = at;
    return LTX_OTHER;
}

int ltx_read(struct ltx_reader *r, const uint8_t *bytes, size_t len,
             uint8_t *image, size_t *used)
{
    int rv;

    switch (r->at) {
    case LTX_AT_HEADER:
        rv = len < LTX_HEADER_BYTES ? ERR_SHORT
                                    : ltx_header_decode(bytes, &r->header);
        if (rv != 0) {
            return rv;
        }
        r->crc = crc64_iso(0, bytes, LTX_HEADER_BYTES);
        r->at = LTX_AT_PAGES;
        *used = LTX_HEADER_BYTES;
        return LTX_HEADER;
    case LTX_AT_PAGES:
        return read_page(r, bytes, len, image, used);
    case LTX_AT_INDEX:
        return skip_index_entry(r, bytes, len, used);
    case LTX_AT_TRAILER:
        if (len < TRAILER_BYTES) {
            return ERR_SHORT;
        }
        if ((crc64_iso(r->crc, bytes, 16) | CRC_FLAG) !=
            read_be64(bytes + 16)) {
            return ERR_CORRUPT;
        }
        r->at = LTX_AT_END;
        *used = TRAILER_BYTES;
        return LTX_END;
    default:
        return len == 0 ? ERR_SHORT : ERR_CORRUPT;
    }
}
