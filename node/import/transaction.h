/* Builds and proposes a transaction whose pages come from a file.
 *
 * It is a proposal without a session. Like one whose session has died, it is
 * repeated until the log has decided. */
#ifndef NODE_IMPORT_TRANSACTION_H
#define NODE_IMPORT_TRANSACTION_H

#include "node/core/job.h"
#include "replication/copy/plan.h"
#include "wire/entry_page.h"

struct transaction;

struct transaction_source {
    /* Adds the pages, in an exclusive job. Returns 0 or a negative error. */
    int (*fill)(struct transaction *t);
    /* Runs on the loop afterwards, and may call transaction_propose(). */
    void (*filled)(struct transaction *t, int rv);
};

struct transaction {
    struct job job;
    const struct transaction_source *source;
    struct uuid db;
    struct proposal *proposal; /* It is NULL once it has been proposed. */
    uint32_t part_pages;       /* One entry holds this many pages or runs. */
    /* These are the pages of the entry that is being filled. */
    uint8_t *images;
    uint32_t *numbers;
    uint32_t count;
};

/* The transaction is based on the current position of the database. If it
 * writes all pages, `all_pages` is their number, which may be of any size.
 * Otherwise it is 0, and the transaction must fit into the log. */
void transaction_start(struct node *n, struct database *db,
                       const struct transaction_source *source,
                       const struct token *token, uint32_t page_size,
                       uint32_t all_pages);

/* These three are for `fill`, and return 0 or a negative error. A transaction
 * has either pages or runs to copy. `pages` and `checksum` describe the whole
 * database afterwards. */
int transaction_add_page(struct transaction *t, uint32_t number,
                         const uint8_t *image);
int transaction_end(struct transaction *t, uint32_t pages, uint64_t checksum);
int transaction_end_with_runs(struct transaction *t,
                              const struct page_run *runs, uint32_t count,
                              uint32_t pages, uint64_t checksum);

/* Returns false if the database is gone or has another proposal. */
[[nodiscard]] bool transaction_propose(struct transaction *t);

/* Tells whether the transaction after `base` came from this node, with `start`
 * in its token. All attempts on one base have the same content. */
enum attempt transaction_verdict(const struct database *db,
                                 const struct position *base, uint64_t start);

/* Reads a page of a file. Returns 0, -errno, or ERR_CORRUPT at its end. */
int transaction_read_page(int fd, uint32_t page_size, uint32_t number,
                          uint8_t *image);

#endif
