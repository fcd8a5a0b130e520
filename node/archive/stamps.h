/* For each page of a database, the txid that wrote it last. No I/O.
 *
 * A file that follows txid T holds every page with a stamp above T, so one
 * table serves all levels. Comparing page hashes would not do: a page that
 * changed and changed back would be left out, and the file would then corrupt a
 * restore that applies it to a state in the middle of its range.
 *
 * The stamps are the leaves of a radix tree, in which each node has the newest
 * stamp below it. Memory and the time of a search therefore depend on the pages
 * that are written, and not on the size of the database. */
#ifndef NODE_ARCHIVE_STAMPS_H
#define NODE_ARCHIVE_STAMPS_H

#include <stdint.h>

#include "wire/entry_page.h"

/* Initialize it with zeros. */
struct stamps {
    /* All transactions above `since`, up to `upto`, are stamped. */
    uint64_t since, upto;
    /* The caller adds this number to each txid. Lower stamps stand for the
     * files that the database was restored from. */
    uint64_t bias;
    struct stamp_node *root; /* NULL if no page is stamped. */
    unsigned height;         /* The number of levels above the leaves. */
};

void stamps_close(struct stamps *s);

/* The database is at `txid`. If transactions were missed, the stamps begin
 * again from there. */
void stamps_follow(struct stamps *s, uint64_t txid);

/* Transaction `txid` has been accepted. Call stamps_set() for its pages. */
void stamps_begin(struct stamps *s, uint64_t txid);
void stamps_set(struct stamps *s, uint32_t page);
/* Calls stamps_set() for all pages of a decoded entry. */
void stamps_set_entry(struct stamps *s, const struct entry_pages *pages);
/* The same for the valid ranges of wire/page_ranges.h. */
void stamps_set_ranges(struct stamps *s, const uint8_t *ranges, size_t len);
/* The pages of the newest transaction are not all known. */
void stamps_lose(struct stamps *s);

/* Counts the pages up to `pages` that were written after `txid`, and writes
 * them in ascending order to `numbers`, unless that is NULL. */
uint32_t stamps_list(const struct stamps *s, uint64_t txid, uint32_t pages,
                     uint32_t *numbers);

#endif
