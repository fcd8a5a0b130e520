/* When a consistent read may begin. */
#ifndef NODE_FILES_CONSISTENT_READ_H
#define NODE_FILES_CONSISTENT_READ_H

#include "node/node.h"

struct consistent_read {
    struct list link; /* in node->consistent_reads; list_remove gives up */
    struct database *db;
    uint64_t since_us;
    /* Once, from the loop, not while it is removed: the reader is the
     * receiver's, and db->copy.at.position is its position; or an error and
     * NULL. */
    void (*opened)(struct consistent_read *s, int rv,
                   struct page_reader *reader);
};
void consistent_read_wait(struct node *n, struct database *db,
                          struct consistent_read *s);
void consistent_read_step(struct node *n, struct database *db);
/* Does anybody wait for this database? */
bool consistent_read_any(const struct node *n, const struct database *db);
/* With ERR_CLOSED. */
void consistent_read_end_all(struct node *n);

#endif
