/* The buffer has two rings: one of records, and one of page numbers and images.
 * Each record names a range of the second ring. A record is *needed* while its
 * txid is above `sure_txid`, which the local file has reached.
 *
 * 1. The node *seeds* the buffer with one record for the whole chain so far.
 * 2. A writer walks the needed records from the newest to the oldest, and
 *    copies the newest image of each page into its own memory.
 * 3. The writer appends its own record and pages, unless they would overwrite
 *    needed pages. It notifies the node only if no other writer has done so
 *    since the node last asked for a notice.
 * 4. The node copies each record out, and advances `sure_txid` as the file
 *    catches up, which frees the space of older records. */
#include "vfs/shared/chain_buffer.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "wire/page.h"

#define LOAD(field) __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_SEQ_CST)

_Static_assert(CHAIN_LENGTH_MAX < CHAIN_BUFFER_RECORDS,
               "the ring must hold every transaction that the file lacks");

static uint32_t capacity(uint32_t page_size)
{
    uint32_t fit = CHAIN_BUFFER_BYTES / page_size;

    return fit < CHAIN_BUFFER_PAGES ? fit : CHAIN_BUFFER_PAGES;
}

static bool fits_a_turn(uint32_t count, uint32_t page_size)
{
    return count <= capacity(page_size) / 2;
}

/* Each field is read once, so a check of the copy holds. */
static struct chain_record record_at(const struct chain_buffer *b,
                                     uint32_t index)
{
    const volatile struct chain_record *r =
        &b->records[index % CHAIN_BUFFER_RECORDS];

    return *r;
}

static const uint8_t *image_at(const struct chain_buffer *b, uint32_t page_size,
                               uint32_t slot)
{
    return b->images + (size_t)slot * page_size;
}

/* Counts the newest of the first `records` records that the file lacks. */
static uint32_t count_needed(const struct chain_buffer *b, uint32_t records,
                             uint64_t sure_txid)
{
    uint32_t n = 0;

    while (n < CHAIN_LENGTH_MAX &&
           record_at(b, records - 1 - n).txid > sure_txid) {
        n++;
    }
    return n;
}

/* ---- session ------------------------------------------------------------- */

/* The newest image of each page. */
struct newest {
    uint32_t count;
    uint32_t numbers[CHAIN_PAGES_MAX], slots[CHAIN_PAGES_MAX];
};

static bool add_missing(struct newest *found, const struct chain_buffer *b,
                        uint32_t page_size, struct chain_record r)
{
    if (!fits_a_turn(r.count, page_size)) {
        return false;
    }
    for (uint32_t i = 0; i < r.count; i++) {
        uint32_t slot = (r.first + i) % capacity(page_size), at = 0;
        uint32_t number = LOAD(b->numbers[slot]);

        while (at < found->count && found->numbers[at] != number) {
            at++;
        }
        if (at < found->count) {
            continue;
        }
        if (!fits_a_turn(at + 1, page_size)) {
            return false;
        }
        found->numbers[at] = number;
        found->slots[found->count++] = slot;
    }
    return true;
}

/* A link needs a committed txid below its own, even if the file has both. */
static struct session_link link_of(const struct chain_buffer *b,
                                   const struct chain_record *last,
                                   uint64_t sure_txid)
{
    return (struct session_link){
        .db = b->db,
        .token = {.session = last->session, .sequence = last->sequence},
        .txid = last->txid,
        .sure_txid = sure_txid < last->txid ? sure_txid : last->txid - 1};
}

void *chain_buffer_read(const struct chain_buffer *b, uint32_t records,
                        struct session_chain *out)
{
    struct chain_record last = record_at(b, records - 1);
    uint32_t page_size = LOAD(b->page_size), needed;
    uint64_t sure_txid = LOAD(b->sure_txid);
    struct newest found = {.count = 0};
    uint8_t *memory, *numbers;

    if (!page_size_valid(page_size) ||
        last.txid - sure_txid >= CHAIN_LENGTH_MAX) {
        return NULL;
    }
    needed = count_needed(b, records, sure_txid);
    for (uint32_t i = 1; i <= needed; i++) {
        if (!add_missing(&found, b, page_size, record_at(b, records - i))) {
            return NULL;
        }
    }
    memory = malloc((size_t)found.count * (page_size + 4) + 1);
    if (memory == NULL) {
        return NULL;
    }
    numbers = memory + (size_t)found.count * page_size;
    for (size_t i = 0; i < found.count; i++) {
        put_le32(numbers + 4 * i, found.numbers[i]);
        memcpy(memory + i * page_size, image_at(b, page_size, found.slots[i]),
               page_size);
    }
    *out = (struct session_chain){.link = link_of(b, &last, sure_txid),
                                  .until_us = LOAD(b->until_us),
                                  .page_size = page_size,
                                  .db_pages = last.db_pages,
                                  .count = found.count,
                                  .numbers = numbers,
                                  .images = memory};
    return memory;
}

bool chain_buffer_append(struct chain_buffer *b, uint32_t index,
                         uint32_t page_size, struct chain_record *r)
{
    struct chain_record last = record_at(b, index - 1);
    uint32_t needed = count_needed(b, index, LOAD(b->sure_txid));
    uint32_t first = last.first + last.count;
    uint32_t used = needed > 0 ? first - record_at(b, index - needed).first : 0;

    if ((uint64_t)used + r->count > capacity(page_size)) {
        return false;
    }
    r->first = first;
    b->records[index % CHAIN_BUFFER_RECORDS] = *r;
    return true;
}

void chain_buffer_put(struct chain_buffer *b, uint32_t page_size,
                      uint32_t place, uint32_t number, const uint8_t *image)
{
    uint32_t slot = place % capacity(page_size);

    b->numbers[slot] = number;
    memcpy(b->images + (size_t)slot * page_size, image, page_size);
}

bool chain_buffer_must_notify(struct chain_buffer *b)
{
    return __atomic_exchange_n(&b->notified, 1, __ATOMIC_SEQ_CST) == 0;
}

bool chain_buffer_is_retired(const struct chain_buffer *b)
{
    return LOAD(b->retired) != 0;
}

/* ---- node ---------------------------------------------------------------- */

/* The empty record before the seed hides those of earlier chains. */
void chain_buffer_seed(struct chain_buffer *b, uint32_t index,
                       const struct session_chain *chain)
{
    b->db = chain->link.db;
    b->page_size = chain->page_size;
    b->records[(index - 1) % CHAIN_BUFFER_RECORDS] = (struct chain_record){0};
    b->records[index % CHAIN_BUFFER_RECORDS] =
        (struct chain_record){.txid = chain->link.txid,
                              .sequence = chain->link.token.sequence,
                              .session = (uint32_t)chain->link.token.session,
                              .db_pages = chain->db_pages,
                              .count = chain->count};
    for (uint32_t i = 0; i < chain->count; i++) {
        chain_buffer_put(b, chain->page_size, i,
                         get_le32(chain->numbers + 4 * (size_t)i),
                         chain->images + (size_t)i * chain->page_size);
    }
}

void chain_buffer_advance(struct chain_buffer *b, uint64_t sure_txid,
                          uint64_t until_us)
{
    STORE(b->sure_txid, sure_txid);
    STORE(b->until_us, until_us);
}

void chain_buffer_expect_notice(struct chain_buffer *b)
{
    STORE(b->notified, 0);
}

bool chain_buffer_get(const struct chain_buffer *b, uint32_t index,
                      uint32_t page_size, struct chain_record *r,
                      struct chain_pages *pages)
{
    *r = record_at(b, index);
    if (!fits_a_turn(r->count, page_size) || !page_number_valid(r->db_pages)) {
        return false;
    }
    for (size_t i = 0; i < r->count; i++) {
        uint32_t slot = (r->first + (uint32_t)i) % capacity(page_size);
        uint32_t number = LOAD(b->numbers[slot]);

        if (!page_number_valid(number)) {
            return false;
        }
        put_le32(pages->numbers + 4 * i, number);
        memcpy(pages->images + i * page_size, image_at(b, page_size, slot),
               page_size);
    }
    return true;
}

void chain_buffer_retire(struct chain_buffer *b)
{
    STORE(b->retired, 1);
}
