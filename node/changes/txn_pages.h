/* The pages before and after each of several accepted transactions: those that
 * they bring, upon the file as it is before the first one. */
#ifndef NODE_TXN_PAGES_H
#define NODE_TXN_PAGES_H

#include "cdc/rows/pages.h"
#include "replication/copy/versions.h"

struct txn_pages {
    struct rows_pages pages; /* for the decoder */
    struct versions versions;
    struct txn_end {
        uint32_t age, db_pages;
    } * ends; /* [i]: after transaction i - 1 */
    unsigned n;
    unsigned at;       /* the one that is looked at */
    uint32_t *numbers; /* of the pages that each brings, one after the other */
    /* Indexed by the first version of a page; NULL if it is not cached. */
    struct cached_page **cache;
    size_t cache_bytes;
    versions_before file;
    void *data;
};

/* `list` are `n` transactions in order; they must stay. `file` gives a page of
 * the file, which has `file_pages`. Returns 0, ERR_CORRUPT or -ENOMEM. */
int txn_pages_open(struct txn_pages *t, struct pending *const *list, unsigned n,
                   uint32_t page_size, uint32_t file_pages,
                   versions_before file, void *data);
void txn_pages_close(struct txn_pages *t);

/* Look at the i-th. Returns how many pages it brings, and which. */
uint32_t txn_pages_at(struct txn_pages *t, unsigned i,
                      const uint32_t **numbers);

#endif
