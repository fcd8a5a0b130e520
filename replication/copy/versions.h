/* What accepted transactions do to the pages of a database: each image and
 * change, by page and then by age. Nothing is unpacked before it is asked for.
 */
#ifndef REPLICATION_VERSIONS_H
#define REPLICATION_VERSIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "replication/database.h"
#include "wire/entry_page.h"

struct version {
    struct entry_page page; /* borrowed from the pending entries */
    uint32_t age;           /* counts up */
};

struct versions {
    struct version *list;
    uint32_t count, cap;
    uint32_t page_size; /* of all */
    bool unsorted;
};

/* Those of one transaction more; begin with zeros and the page size. Returns 0,
 * ERR_CORRUPT or -ENOMEM. */
int versions_add(struct versions *v, const struct pending *p);
void versions_sort(struct versions *v);
void versions_close(struct versions *v);

/* Returns the index of the page's first version that is not older than `age`,
 * or where it would be. The list must be sorted. */
uint32_t versions_find(const struct versions *v, uint32_t number, uint32_t age);

/* The page as the last of `count` versions, oldest first, leaves it. `before`
 * gives it as it was before all of them, and is asked only if they are changes
 * upon that, or copies of another page. */
typedef int (*versions_before)(void *data, uint32_t number, uint8_t *image);
int versions_unpack(const struct versions *v, const struct version *first,
                    uint32_t count, versions_before before, void *data,
                    uint8_t *image);

#endif
