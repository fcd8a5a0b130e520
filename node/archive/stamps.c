#include "node/archive/stamps.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/err.h"
#include "wire/page_ranges.h"

#define FANOUT_BITS 6u
#define FANOUT (1u << FANOUT_BITS)

struct stamp_node {
    uint64_t newest; /* It lets a search skip the node. */
    union {
        uint64_t txids[FANOUT]; /* In a leaf. */
        struct stamp_node *children[FANOUT];
    };
};

/* NOLINTNEXTLINE(misc-no-recursion): 32-bit page numbers need six levels */
static void free_node(struct stamp_node *node, unsigned height)
{
    for (unsigned i = 0; node != NULL && height > 0 && i < FANOUT; i++) {
        free_node(node->children[i], height - 1);
    }
    free(node);
}

void stamps_close(struct stamps *s)
{
    free_node(s->root, s->height);
    s->root = NULL;
    s->height = 0;
}

void stamps_lose(struct stamps *s)
{
    stamps_close(s);
    s->since = s->upto;
}

void stamps_follow(struct stamps *s, uint64_t txid)
{
    if (s->upto != txid) {
        s->upto = txid;
        stamps_lose(s);
    }
}

void stamps_begin(struct stamps *s, uint64_t txid)
{
    stamps_follow(s, txid - 1);
    s->upto = txid;
}

/* Raises the tree until it covers the page `index` + 1. Returns false if there
 * is no memory. */
static bool cover(struct stamps *s, uint64_t index)
{
    for (; index >> FANOUT_BITS * (s->height + 1) != 0; s->height++) {
        struct stamp_node *root = calloc(1, sizeof *root);

        if (root == NULL) {
            return false;
        }
        root->newest = s->upto;
        root->children[0] = s->root;
        s->root = root;
    }
    return true;
}

void stamps_set(struct stamps *s, uint32_t page)
{
    struct stamp_node **at = &s->root;
    uint32_t index = page - 1;

    assert(page > 0);
    if (!cover(s, index)) {
        stamps_lose(s);
        return;
    }
    for (unsigned height = s->height;; height--) {
        *at = *at != NULL ? *at : calloc(1, sizeof **at);
        if (*at == NULL) {
            stamps_lose(s);
            return;
        }
        (*at)->newest = s->upto;
        if (height == 0) {
            (*at)->txids[index % FANOUT] = s->upto;
            return;
        }
        at = &(*at)->children[(index >> FANOUT_BITS * height) % FANOUT];
    }
}

/* pages->count counts a run of copied pages as one, so the cursor decides. */
void stamps_set_entry(struct stamps *s, const struct entry_pages *pages)
{
    struct entry_page_cursor cursor;
    struct entry_page page;
    int rv;

    entry_pages_begin(pages, &cursor);
    while ((rv = entry_pages_next(&cursor, &page)) == 0) {
        stamps_set(s, page.number);
    }
    if (rv != ERR_NOT_FOUND) {
        stamps_lose(s);
    }
}

void stamps_set_ranges(struct stamps *s, const uint8_t *ranges, size_t len)
{
    for (size_t at = 0; at < len; at += PAGE_RANGE_BYTES) {
        uint32_t last = get_le32(ranges + at + 4);

        for (uint64_t page = get_le32(ranges + at); page <= last; page++) {
            stamps_set(s, (uint32_t)page);
        }
    }
}

struct listing {
    uint64_t after_txid;
    uint32_t pages, count;
    uint32_t *numbers;
};

/* `first` is the number of the node's first page.
 * NOLINTNEXTLINE(misc-no-recursion): see free_node() */
static void list_node(struct listing *l, const struct stamp_node *node,
                      unsigned height, uint64_t first)
{
    uint64_t step = UINT64_C(1) << FANOUT_BITS * height;

    if (node == NULL || node->newest <= l->after_txid) {
        return;
    }
    for (unsigned i = 0; i < FANOUT && first + i * step <= l->pages; i++) {
        if (height > 0) {
            list_node(l, node->children[i], height - 1, first + i * step);
        } else if (node->txids[i] > l->after_txid) {
            if (l->numbers != NULL) {
                l->numbers[l->count] = (uint32_t)(first + i);
            }
            l->count++;
        }
    }
}

uint32_t stamps_list(const struct stamps *s, uint64_t txid, uint32_t pages,
                     uint32_t *numbers)
{
    struct listing l = {.after_txid = txid, .pages = pages};

    assert(txid >= s->since);
    l.numbers = numbers;
    list_node(&l, s->root, s->height, 1);
    return l.count;
}
