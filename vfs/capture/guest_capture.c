/* What SQLite does to a WAL while it has the write lock
 * (https://sqlite.org/fileformat2.html#walformat, and wal.c):
 *
 *   32 bytes at 0      a new log: everything before is forgotten
 *   a frame            a header of 24 bytes and a page, in two writes; the last
 *                      one of a transaction, the commit frame, has a database
 *                      size in its header
 *   a page by itself   an earlier frame of this transaction in place
 *
 * Up to 3.54 a frame's header is written first, since 3.55 its page.
 *
 * After ROLLBACK TO a savepoint SQLite says nothing: it just goes on with a
 * lower frame number, so a header for frame k drops all frames from k on. A
 * page may have several frames, the last one counts. A large transaction reads
 * its images from the file, which has all frames but the commit frame.
 *
 * The first part of a frame is held until the second one comes, and both are
 * written at once. Those of the commit frame are held until the transaction has
 * been accepted, because from then on a recovery would find it. What follows
 * (checksums, padding) does not change any page.
 *
 * With the page first, one for an earlier frame may be either, in place or a
 * new frame after ROLLBACK TO, until its header comes or does not. It goes into
 * the file at once: it is the frame's page both ways. */
#include "vfs/capture/guest_capture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"

/* Above this many bytes of images they are left in the WAL only. */
#define BUFFERED_BYTES_MAX ((size_t)4 << 20)
/* This much memory, and an array for this many frames, is kept for the next
 * transaction. */
#define BYTES_KEPT ((size_t)128 << 10)
#define CAPACITY_KEPT 1024
#define CAPACITY_FIRST 16

void capture_init(struct capture *c, const struct capture_hooks *hooks,
                  enum capture_order order)
{
    memset(c, 0, sizeof *c);
    c->hooks = *hooks;
    c->order = order;
    c->buffered_max = BUFFERED_BYTES_MAX;
}

static void shrink_memory(struct capture *c)
{
    if (c->memory_size > BYTES_KEPT) {
        free(c->memory);
        c->memory = NULL;
        c->memory_size = 0;
    }
}

void capture_close(struct capture *c)
{
    free(c->numbers);
    free(c->memory);
    memset(c, 0, sizeof *c);
}

static void forget(struct capture *c)
{
    shrink_memory(c);
    if (c->capacity > CAPACITY_KEPT) {
        free(c->numbers);
        c->numbers = NULL;
        c->capacity = 0;
    }
    c->first = 0;
    c->count = 0;
    c->unsummed = 0;
    c->lean = false;
    c->half = 0;
}

void capture_lock(struct capture *c, uint32_t page_size)
{
    forget(c);
    c->page_size = page_size;
    c->told = c->order;
    c->phase = CAPTURE_OPEN;
}

bool capture_unlock(struct capture *c)
{
    bool accepted = c->phase == CAPTURE_SHOWN;

    forget(c);
    c->phase = CAPTURE_IDLE;
    return accepted;
}

static void fail(struct capture_answer *answer, int err)
{
    answer->step = CAPTURE_FAIL;
    answer->err = err;
}

static size_t frame_bytes(const struct capture *c)
{
    return WAL_FRAME_HEADER_BYTES + (size_t)c->page_size;
}

/* Frame number and place within the frame of an offset; false when it is not
 * in any frame. */
static bool locate(const struct capture *c, int64_t offset, uint32_t *frame,
                   size_t *within)
{
    uint64_t size = frame_bytes(c);
    uint64_t at;

    if (!wal_page_size_ok(c->page_size) || offset < WAL_HEADER_BYTES) {
        return false;
    }
    at = (uint64_t)offset - WAL_HEADER_BYTES;
    if (at / size >= UINT32_MAX) {
        return false;
    }
    *frame = (uint32_t)(at / size) + 1;
    *within = (size_t)(at % size);
    return true;
}

static int make_room(struct capture *c)
{
    size_t capacity = c->capacity > 0 ? c->capacity * 2 : CAPACITY_FIRST;
    uint32_t *numbers;

    if (c->count < c->capacity) {
        return 0;
    }
    numbers = realloc(c->numbers, capacity * sizeof *numbers);
    if (numbers == NULL) {
        return -ENOMEM;
    }
    c->numbers = numbers;
    c->capacity = capacity;
    return 0;
}

/* Makes `memory` hold `frames` frames. */
static int reserve(struct capture *c, uint32_t frames)
{
    size_t need = frames * frame_bytes(c);
    uint8_t *more;

    if (c->memory_size >= need) {
        return 0;
    }
    need = need > 2 * c->memory_size ? need : 2 * c->memory_size;
    more = realloc(c->memory, need);
    if (more == NULL) {
        return -ENOMEM;
    }
    c->memory = more;
    c->memory_size = need;
    return 0;
}

uint8_t *capture_frame(const struct capture *c, uint32_t frame)
{
    return c->lean ? NULL : c->memory + (frame - c->first) * frame_bytes(c);
}

bool capture_is_full(const struct capture *c)
{
    return c->lean || (c->count + 1) * (size_t)c->page_size > c->buffered_max;
}

static void take_wal_header(struct capture *c, const uint8_t *header)
{
    forget(c);
    c->page_size = get_be32(header + 8);
}

/* Is `frame` one of this transaction's, or the next one? */
static bool follows(struct capture *c, uint32_t frame)
{
    if (c->first == 0) {
        c->first = frame;
    }
    return frame >= c->first && frame - c->first <= c->count;
}

/* Everything from `frame` on is being rewritten. */
static void cut(struct capture *c, uint32_t frame)
{
    c->count = frame - c->first;
    c->unsummed = c->unsummed < frame ? c->unsummed : 0;
}

/* One part of `frame` has come: find the place where both are put together. */
static int begin_frame(struct capture *c, uint32_t frame)
{
    bool is_new = frame - c->first == c->count;
    int rc = is_new ? make_room(c) : 0;

    if (rc != 0) {
        return rc;
    }
    if (is_new && !c->lean && capture_is_full(c)) {
        shrink_memory(c);
        c->lean = true;
    }
    rc = reserve(c, c->lean ? 1 : frame - c->first + 1);
    if (rc != 0) {
        c->half = 0;
        return rc;
    }
    c->place = c->lean ? c->memory : capture_frame(c, frame);
    c->half = frame;
    c->page_written = !is_new;
    return 0;
}

static int compare_keys(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* Stores a key for the last frame of each page up to `db_pages`, in ascending
 * order. A key has the page number in its upper half, and the frame in its
 * lower half. Returns the number of keys. */
static uint32_t sort_frames(const struct capture *c, uint32_t db_pages,
                            uint64_t *keys)
{
    uint32_t n = 0, kept = 0;

    for (uint32_t i = 0; i < c->count; i++) {
        if (c->numbers[i] <= db_pages) {
            keys[n++] = (uint64_t)c->numbers[i] << 32 | (c->first + i);
        }
    }
    qsort(keys, n, sizeof *keys, compare_keys);
    for (uint32_t i = 0; i < n; i++) {
        if (i + 1 == n || keys[i] >> 32 != keys[i + 1] >> 32) {
            keys[kept++] = keys[i];
        }
    }
    return kept;
}

/* Fills `memory` with the struct proposal_page of each page. The keys use its
 * first half, and are expanded from the end. The second half is thus untouched
 * while qsort has its copy, and a frame never costs more than 20 bytes. */
static uint32_t collect(const struct capture *c, uint32_t db_pages,
                        void *memory)
{
    struct proposal_page *pages = memory;
    uint32_t count = sort_frames(c, db_pages, memory);

    for (size_t i = count; i-- > 0;) {
        const uint8_t *bytes;
        uint64_t key;

        memcpy(&key, (uint8_t *)memory + i * sizeof key, sizeof key);
        pages[i].number = (uint32_t)(key >> 32);
        pages[i].frame = (uint32_t)key;
        bytes = pages[i].frame == capture_last(c)
                    ? c->place
                    : capture_frame(c, pages[i].frame);
        pages[i].image = bytes ? bytes + WAL_FRAME_HEADER_BYTES : NULL;
    }
    return count;
}

/* The commit frame is in c->place, and not yet in the file. */
static int propose(struct capture *c)
{
    struct proposal p = {.page_size = c->page_size,
                         .db_pages = get_be32(c->place + 4),
                         .read = c->hooks.read,
                         .arg = c->hooks.arg};
    struct proposal_page *pages = malloc(c->count * sizeof *pages);
    int rc;

    if (pages == NULL) {
        return -ENOMEM;
    }
    p.count = collect(c, p.db_pages, pages);
    p.pages = pages;
    rc = c->hooks.propose(c->hooks.arg, &p, capture_last(c));
    free(pages);
    return rc;
}

/* SQLite leaves these fields zero when it means to fill them in later. */
static bool is_unsummed(const uint8_t *header)
{
    static const uint8_t zeros[WAL_FRAME_HEADER_BYTES - 8];

    return memcmp(header + 8, zeros, sizeof zeros) == 0;
}

/* Both parts of a frame have come. */
static void end_frame(struct capture *c, struct capture_answer *answer)
{
    int rc = 0;

    c->numbers[c->count++] = get_be32(c->place);
    if (c->unsummed == 0 && is_unsummed(c->place)) {
        c->unsummed = capture_last(c);
    }
    answer->commit = get_be32(c->place + 4) != 0;
    if (answer->commit) {
        rc = propose(c);
        c->phase = rc == 0 ? CAPTURE_SHOWN : CAPTURE_LOST;
    }
    if (rc != 0) {
        fail(answer, rc);
        return;
    }
    answer->step = CAPTURE_JOIN;
    answer->bytes = c->place;
    answer->len = c->page_written ? WAL_FRAME_HEADER_BYTES : frame_bytes(c);
    answer->offset = (int64_t)wal_frame_offset(c->page_size, c->half);
    c->half = 0;
}

/* ---- header first -------------------------------------------------------- */

static void begin_with_header(struct capture *c, const uint8_t *header,
                              uint32_t frame, struct capture_answer *answer)
{
    int rc = ERR_CORRUPT;

    if (follows(c, frame)) {
        cut(c, frame);
        rc = begin_frame(c, frame);
    }
    if (rc != 0) {
        fail(answer, rc);
        return;
    }
    memcpy(c->place, header, WAL_FRAME_HEADER_BYTES);
    answer->step = CAPTURE_HELD;
}

/* The page that belongs to the held header, or one that is written once more
 * into its frame. */
static void end_with_page(struct capture *c, const uint8_t *image,
                          uint32_t frame, struct capture_answer *answer)
{
    if (frame == c->half) {
        memcpy(c->place + WAL_FRAME_HEADER_BYTES, image, c->page_size);
        end_frame(c, answer);
        return;
    }
    if (c->first == 0 || frame < c->first || frame - c->first >= c->count) {
        fail(answer, ERR_CORRUPT);
        return;
    }
    if (!c->lean) {
        memcpy(capture_frame(c, frame) + WAL_FRAME_HEADER_BYTES, image,
               c->page_size);
    }
    answer->step = CAPTURE_PASS;
}

/* ---- page first ---------------------------------------------------------- */

static void begin_with_page(struct capture *c, const uint8_t *image,
                            uint32_t frame, struct capture_answer *answer)
{
    bool waits = c->half != 0 && !c->page_written; /* for its header */
    int rc = ERR_CORRUPT;

    if (!waits && follows(c, frame)) {
        rc = begin_frame(c, frame);
    }
    if (rc != 0) {
        fail(answer, rc);
        return;
    }
    memcpy(c->place + WAL_FRAME_HEADER_BYTES, image, c->page_size);
    answer->step = c->page_written ? CAPTURE_PASS : CAPTURE_HELD;
}

static void end_with_header(struct capture *c, const uint8_t *header,
                            uint32_t frame, struct capture_answer *answer)
{
    if (frame != c->half) {
        fail(answer, ERR_CORRUPT);
        return;
    }
    cut(c, frame);
    memcpy(c->place, header, WAL_FRAME_HEADER_BYTES);
    end_frame(c, answer);
}

/* ---- either ---------------------------------------------------------------
 */

static void take_header(struct capture *c, const uint8_t *header,
                        uint32_t frame, struct capture_answer *answer)
{
    if (c->told == CAPTURE_ORDER_TOLD) {
        c->told = CAPTURE_HEADER_FIRST;
    }
    if (c->told == CAPTURE_PAGE_FIRST) {
        end_with_header(c, header, frame, answer);
    } else {
        begin_with_header(c, header, frame, answer);
    }
}

static void take_page(struct capture *c, const uint8_t *image, uint32_t frame,
                      struct capture_answer *answer)
{
    if (c->told == CAPTURE_ORDER_TOLD) {
        c->told = CAPTURE_PAGE_FIRST;
    }
    if (c->told == CAPTURE_PAGE_FIRST) {
        begin_with_page(c, image, frame, answer);
    } else {
        end_with_page(c, image, frame, answer);
    }
}

void capture_write(struct capture *c, const uint8_t *bytes, size_t len,
                   int64_t offset, struct capture_answer *answer)
{
    uint32_t frame;
    size_t within;

    memset(answer, 0, sizeof *answer);
    if (c->phase == CAPTURE_SHOWN) {
        answer->step = CAPTURE_PASS;
    } else if (c->phase != CAPTURE_OPEN) {
        fail(answer, ERR_READONLY);
    } else if (offset == 0 && len == WAL_HEADER_BYTES) {
        take_wal_header(c, bytes);
        answer->step = CAPTURE_PASS;
    } else if (!locate(c, offset, &frame, &within)) {
        fail(answer, ERR_CORRUPT);
    } else if (within == 0 && len == WAL_FRAME_HEADER_BYTES) {
        take_header(c, bytes, frame, answer);
    } else if (within == WAL_FRAME_HEADER_BYTES && len == c->page_size) {
        take_page(c, bytes, frame, answer);
    } else {
        fail(answer, ERR_CORRUPT);
    }
}

uint32_t capture_last(const struct capture *c)
{
    return c->first == 0 ? 0 : c->first + c->count - 1;
}

bool capture_unsummed(const struct capture *c, uint32_t frame)
{
    return c->unsummed != 0 && c->unsummed <= frame;
}
