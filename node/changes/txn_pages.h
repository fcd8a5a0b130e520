/* Provides the pages before and after each of several accepted transactions, by
 * overlaying their pages on the file as it was before the first of them. */
#ifndef NODE_TXN_PAGES_H
#define NODE_TXN_PAGES_H

#include "changes/rows/pages.h"
#include "replication/copy/versions.h"

struct txn_pages {
    struct rows_pages pages; /* The row decoder reads through this. */
    struct versions versions;
    struct txn_end {
        uint32_t age, db_pages;
    } * ends; /* ends[i] is the state after transaction i - 1. */
    unsigned n;
    unsigned at; /* This is the index of the selected transaction. */
    /* This lists the page numbers that each transaction writes, in order. */
    uint32_t *numbers;
    /* Indexed by the first version of a page; NULL if it is not cached. */
    struct cached_page **cache;
    size_t cache_bytes;
    versions_before file;
    void *data;
};

/* `list` has `n` transactions in order, which must outlive `t`. `file` reads a
 * page of the file, which has `file_pages` pages. Returns 0, ERR_CORRUPT or
 * -ENOMEM. */
int txn_pages_open(struct txn_pages *t, struct pending *const *list, unsigned n,
                   uint32_t page_size, uint32_t file_pages,
                   versions_before file, void *data);
void txn_pages_close(struct txn_pages *t);

/* Selects transaction `i`. Returns how many pages it writes, and points
 * *numbers at their page numbers. */
uint32_t txn_pages_at(struct txn_pages *t, unsigned i,
                      const uint32_t **numbers);

#endif
