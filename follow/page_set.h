/* A set of the page numbers of one database, with a bit for each page. A zeroed
 * set is empty, and has no pages. */
#ifndef FOLLOW_PAGE_SET_H
#define FOLLOW_PAGE_SET_H

#include <stdint.h>

struct page_set {
    uint8_t *bits;
    uint32_t pages; /* The database has this many. */
    uint32_t count; /* The set has this many. */
};

/* The pages by which the database grows join the set. */
void page_set_resize(struct page_set *s, uint32_t pages);
void page_set_close(struct page_set *s);

/* Adds or removes `count` pages. Those beyond the end are ignored. */
void page_set_put(struct page_set *s, uint32_t first, uint32_t count,
                  bool is_member);
/* Returns true for a member, and for any page beyond the end. */
bool page_set_has(const struct page_set *s, uint32_t number);
/* Returns the first member from `number` on, continuing at page 1 after the
 * end. Returns 0 if the set is empty. */
uint32_t page_set_next(const struct page_set *s, uint32_t number);

#endif
