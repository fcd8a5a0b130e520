/* The recent transactions of a chain, in memory that the node shares with the
 * writers of one database. Each transaction is a record with its pages. The
 * next writer builds on the records, and the node proposes them.
 *
 * Only the holder of the turn (turn_word.h) appends, and the turn word counts
 * the records. Any writer can overwrite the memory, so the functions that read
 * it check all bounds, and copy the pages before anything is computed from
 * them. A writer can therefore harm only the database that it may write. */
#ifndef VFS_CHAIN_BUFFER_H
#define VFS_CHAIN_BUFFER_H

#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "wire/session.h"

/* Records and pages are both rings. All sizes are powers of two. */
#define CHAIN_BUFFER_RECORDS 64u
#define CHAIN_BUFFER_PAGES (2 * CHAIN_PAGES_MAX)
#define CHAIN_BUFFER_BYTES (2 * CHAIN_BYTES_MAX)

struct chain_record {
    uint64_t txid; /* The transaction has this txid if it is accepted. */
    uint64_t sequence;
    uint32_t session;
    uint32_t db_pages;
    uint32_t first, count; /* These are its places in the ring of pages. */
};

struct chain_buffer {
    struct uuid db;
    uint64_t sure_txid; /* The file has all transactions up to this one. */
    uint64_t until_us;  /* No turn may be taken later (clock_us). */
    uint32_t page_size;
    uint32_t retired;  /* The node no longer uses this memory. */
    uint32_t notified; /* The node has been told of records since it looked. */
    struct chain_record records[CHAIN_BUFFER_RECORDS];
    uint32_t numbers[CHAIN_BUFFER_PAGES];
    _Alignas(64) uint8_t images[CHAIN_BUFFER_BYTES];
};

/* The database as it will be after `link`. That is the local file, at
 * any time while `ticket` is in the turn word, with these pages laid over it.
 * `numbers` and `images` are borrowed. */
struct session_chain {
    struct session_link link;
    uint64_t ticket;
    uint64_t until_us; /* of clock_us(): the turn must be taken before */
    uint32_t page_size, db_pages;
    uint32_t count;
    const uint8_t *numbers; /* count little-endian u32, in any order */
    const uint8_t *images;  /* count * page_size bytes */
};

/* The pages of a record, or of several, in private memory. */
struct chain_pages {
    uint8_t numbers[4 * CHAIN_PAGES_MAX];
    uint8_t images[CHAIN_BYTES_MAX];
};

/* ---- session ------------------------------------------------------------- */

/* Describes the database after the first `records` records. *out points into
 * the result, which the caller frees, and lacks the ticket and the token's node
 * and start. Returns NULL on failure. The copy is valid only if the caller's
 * reservation still stands afterwards. */
void *chain_buffer_read(const struct chain_buffer *b, uint32_t records,
                        struct session_chain *out);
/* Begins record number `index`, and sets r->first. Returns false if its pages
 * would overwrite some that are still needed. */
bool chain_buffer_append(struct chain_buffer *b, uint32_t index,
                         uint32_t page_size, struct chain_record *r);
/* Stores one page of that record; `place` counts from r->first. */
void chain_buffer_put(struct chain_buffer *b, uint32_t page_size,
                      uint32_t place, uint32_t number, const uint8_t *image);
/* Returns true if the caller must notify the node of its record. */
bool chain_buffer_must_notify(struct chain_buffer *b);
bool chain_buffer_is_retired(const struct chain_buffer *b);

/* ---- node ---------------------------------------------------------------- */

/* Starts again with one record, number `index`, that holds all of `chain`. */
void chain_buffer_seed(struct chain_buffer *b, uint32_t index,
                       const struct session_chain *chain);
void chain_buffer_advance(struct chain_buffer *b, uint64_t sure_txid,
                          uint64_t until_us);
/* Call this before looking for new records. */
void chain_buffer_expect_notice(struct chain_buffer *b);
/* Copies record `index`. Returns false if its size or a page number is invalid.
 */
bool chain_buffer_get(const struct chain_buffer *b, uint32_t index,
                      uint32_t page_size, struct chain_record *r,
                      struct chain_pages *pages);
void chain_buffer_retire(struct chain_buffer *b);

#endif
