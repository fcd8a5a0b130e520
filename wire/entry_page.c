/* Layout: FORMATS.md, "Log entries". */
#include "wire/entry_page.h"

#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/compress.h"
#include "wire/number_set.h"
#include "wire/pack.h"
#include "wire/page_patch.h"

/* Elements of the flat array for each page: number, encoding, blob. */
#define PAGE_FIELDS 3

#define BLOB_AT 4   /* The encoding and the header of a bin 16 come first. */
#define RUN_BYTES 8 /* The blob of a run has its source and count. */

_Static_assert(NUMBER_SET_MAX >= PART_BYTES_MAX / PAGE_SIZE_MIN,
               "the set must hold the pages of the largest part");
_Static_assert(PAGE_SIZE_MAX - PAGE_SIZE_MAX / 16 <= UINT16_MAX,
               "a compressed page must fit into a bin 16");

/* A transaction without pages needs no page size: it may be the first entry of
 * an empty database. */
int entry_pages_valid(const struct entry_pages *p)
{
    if (!page_size_valid(p->page_size)) {
        return p->page_size == 0 && p->count == 0 ? 0 : ERR_CORRUPT;
    }
    return p->count <= PART_BYTES_MAX / p->page_size ? 0 : ERR_TOO_BIG;
}

/* Every page size is a multiple of this. The inner loop has a fixed length so
 * that the compiler vectorizes it. */
#define XOR_BLOCK 64u

static void xor_into(uint8_t *restrict to, const uint8_t *restrict from,
                     uint32_t len)
{
    for (; len > 0; len -= XOR_BLOCK, to += XOR_BLOCK, from += XOR_BLOCK) {
        for (unsigned i = 0; i < XOR_BLOCK; i++) {
            to[i] ^= from[i];
        }
    }
}

/* ---- packing ------------------------------------------------------------- */

/* Returns the length of the page's blob in `blob`, which has room for
 * compress_max() bytes, or 0 if the page does not get that small. */
static size_t encode_page(const struct entry_pages *pages, uint32_t number,
                          const uint8_t *image, uint8_t *blob,
                          enum page_encoding *encoding)
{
    const struct entry_before *before = pages->before;
    uint32_t size = pages->page_size;
    uint8_t previous[PAGE_SIZE_MAX];
    size_t len = 0;

    if (before != NULL && before->get(before->data, number, previous)) {
        *encoding = PAGE_PATCH;
        if (before->patches) {
            len = page_patch_encode(previous, image, size, blob);
        }
        if (len == 0) {
            *encoding = PAGE_CHANGE;
            xor_into(previous, image, size);
            len = compress_block(previous, size, COMPRESS_CHANGE, blob);
        }
    }
    if (len == 0) {
        *encoding = PAGE_LZ4;
        len = compress_block(image, size, COMPRESS_PAGE, blob);
    }
    return len;
}

/* Encodes into the buffer itself, behind room for a header that is written when
 * the encoding and the length are known. */
static void pack_page(const struct entry_pages *pages, uint32_t number,
                      const uint8_t *image, struct buf *out)
{
    enum page_encoding encoding;
    uint8_t *room;
    size_t len;

    pack_uint(out, number);
    room = buf_room(out, BLOB_AT + compress_max(pages->page_size));
    if (room == NULL) {
        return;
    }
    len = encode_page(pages, number, image, room + BLOB_AT, &encoding);
    if (len == 0) {
        pack_uint(out, PAGE_RAW);
        pack_bin(out, image, pages->page_size);
        return;
    }
    room[0] = (uint8_t)encoding;
    room[1] = 0xc5; /* bin 16 */
    room[2] = (uint8_t)(len >> 8);
    room[3] = (uint8_t)len;
    buf_added(out, BLOB_AT + len);
}

static void pack_run(const struct page_run *run, struct buf *out)
{
    uint8_t blob[RUN_BYTES];

    put_le32(blob, run->source);
    put_le32(blob + 4, run->count);
    pack_uint(out, run->number);
    pack_uint(out, PAGE_COPY);
    pack_bin(out, blob, sizeof blob);
}

bool entry_pages_distinct(const uint32_t *numbers, uint32_t count)
{
    struct number_set seen;

    number_set_init(&seen, count);
    for (uint32_t i = 0; i < count; i++) {
        if (!number_set_add(&seen, numbers[i])) {
            return false;
        }
    }
    return true;
}

void entry_pages_pack(const struct entry_pages *pages, const uint32_t *numbers,
                      const uint8_t *images, struct buf *out)
{
    pack_array(out, pages->count * PAGE_FIELDS);
    for (uint32_t i = 0; i < pages->count && out->err == 0; i++) {
        if (pages->runs != NULL) {
            pack_run(&pages->runs[i], out);
        } else {
            pack_page(pages, numbers[i], images + (size_t)i * pages->page_size,
                      out);
        }
    }
}

/* ---- unpacking ----------------------------------------------------------- */

static struct page_run run_of(const struct entry_page *p)
{
    return (struct page_run){p->number, get_le32(p->blob),
                             get_le32(p->blob + 4)};
}

/* The source lies behind the run, and both lie within the largest database. */
static bool run_valid(const struct entry_page *p)
{
    struct page_run run;

    if (p->len != RUN_BYTES) {
        return false;
    }
    run = run_of(p);
    return run.count > 0 && (uint64_t)run.number + run.count <= run.source &&
           (uint64_t)run.source + run.count - 1 <= PAGE_NUMBER_MAX;
}

/* One page's elements; the blob is borrowed. */
static void unpack_page(struct unpack *u, uint32_t page_size,
                        struct entry_page *p)
{
    size_t most, len = 0;

    p->number = (uint32_t)unpack_uint(u, PAGE_NUMBER_MAX);
    p->encoding = (enum page_encoding)unpack_uint(u, PAGE_PATCH);
    most = p->encoding == PAGE_RAW ? page_size : compress_max(page_size);
    p->blob = unpack_bin(u, most, &len);
    p->len = (uint32_t)len;
    p->source = 0;
    if (u->err == 0 && (p->encoding == PAGE_RAW    ? len != page_size
                        : p->encoding == PAGE_COPY ? !run_valid(p)
                                                   : len == 0)) {
        u->err = ERR_CORRUPT;
    }
}

int entry_pages_decode(struct unpack *u, struct entry_pages *p)
{
    struct number_set seen;
    struct entry_page page;
    uint32_t elements;
    int rc;

    p->packed = u->at;
    elements = unpack_array(u);
    p->count = elements / PAGE_FIELDS;
    if (u->err != 0) {
        return u->err;
    }
    rc = elements % PAGE_FIELDS == 0 ? entry_pages_valid(p) : ERR_CORRUPT;
    if (rc != 0) {
        return rc;
    }
    number_set_init(&seen, p->count);
    p->written = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        unpack_page(u, p->page_size, &page);
        if (u->err != 0) {
            return u->err;
        }
        if (!number_set_add(&seen, page.number)) {
            return ERR_CORRUPT;
        }
        p->written += page.encoding == PAGE_COPY ? run_of(&page).count : 1;
    }
    unpack_leave(u);
    p->packed_len = (size_t)(u->at - p->packed);
    return 0;
}

void entry_pages_begin(const struct entry_pages *pages,
                       struct entry_page_cursor *c)
{
    struct unpack u;

    unpack_init(&u, pages->packed, pages->packed_len);
    unpack_array(&u);
    c->at = u.at;
    c->end = u.end;
    c->left = pages->count;
    c->page_size = pages->page_size;
    c->run.count = 0;
}

static int next_of_run(struct page_run *run, struct entry_page *page)
{
    *page = (struct entry_page){.number = run->number++,
                                .encoding = PAGE_COPY,
                                .source = run->source++};
    run->count--;
    return 0;
}

int entry_pages_next(struct entry_page_cursor *c, struct entry_page *page)
{
    struct unpack u;

    if (c->run.count > 0) {
        return next_of_run(&c->run, page);
    }
    if (c->left == 0) {
        return ERR_NOT_FOUND;
    }
    unpack_init(&u, c->at, (size_t)(c->end - c->at));
    unpack_page(&u, c->page_size, page);
    if (u.err != 0) {
        return ERR_CORRUPT;
    }
    c->at = u.at;
    c->left--;
    if (page->encoding == PAGE_COPY) {
        c->run = run_of(page);
        return next_of_run(&c->run, page);
    }
    return 0;
}

int entry_page_unpack(const struct entry_page *page, uint32_t page_size,
                      uint8_t *image)
{
    uint8_t change[PAGE_SIZE_MAX];
    int rc;

    switch (page->encoding) {
    case PAGE_RAW:
        memcpy(image, page->blob, page_size);
        return 0;
    case PAGE_LZ4:
        return decompress_block(page->blob, page->len, image, page_size);
    case PAGE_CHANGE:
        rc = decompress_block(page->blob, page->len, change, page_size);
        if (rc == 0) {
            xor_into(image, change, page_size);
        }
        return rc;
    case PAGE_PATCH:
        return page_patch_apply(page->blob, page->len, image, page_size);
    case PAGE_COPY:
        break;
    }
    return ERR_CORRUPT;
}

int entry_pages_next_whole(struct entry_page_cursor *c, uint32_t *number,
                           uint8_t *image)
{
    struct entry_page page;
    int rc = entry_pages_next(c, &page);

    if (rc != 0) {
        return rc;
    }
    *number = page.number;
    return page_encoding_is_change(page.encoding)
               ? ERR_CORRUPT
               : entry_page_unpack(&page, c->page_size, image);
}
