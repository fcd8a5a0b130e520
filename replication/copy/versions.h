/* Indexes the page images and deltas of accepted transactions, by page and then
 * by age. They are unpacked only on demand. */
#ifndef REPLICATION_VERSIONS_H
#define REPLICATION_VERSIONS_H

#include <stdint.h>

#include "replication/database.h"
#include "wire/entry_page.h"

struct version {
    struct entry_page page; /* borrowed from the pending entries */
    uint32_t age;           /* Later versions have higher values. */
};

struct versions {
    struct version *list;
    uint32_t count, cap;
    uint32_t page_size;
    bool unsorted;
};

/* Adds the versions of one transaction. The struct starts zeroed, except for
 * the page size. Returns 0, ERR_CORRUPT or -ENOMEM. */
int versions_add(struct versions *v, const struct pending *p);
/* The same for one entry of a transaction that ends with `db_pages`. */
int versions_add_entry(struct versions *v, struct piece entry,
                       uint32_t db_pages);
void versions_sort(struct versions *v);
void versions_close(struct versions *v);

/* Returns the index of the page's first version that is not older than `age`,
 * or where it would be. The list must be sorted. */
uint32_t versions_find(const struct versions *v, uint32_t number, uint32_t age);

/* Unpacks the page that results from `count` versions, oldest first. `before`
 * supplies a page as it was before all of them. It is called only if the
 * versions are deltas against that page, or copies of another page. */
typedef int (*versions_before)(void *data, uint32_t number, uint8_t *image);
int versions_unpack(const struct versions *v, const struct version *first,
                    uint32_t count, versions_before before, void *data,
                    uint8_t *image);

#endif
