#include "node/archive/stamps.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"

#define CHUNK_PAGES 64u

struct stamp_chunk {
    uint64_t newest; /* It lets a search skip the chunk. */
    uint64_t txids[CHUNK_PAGES];
};

void stamps_close(struct stamps *s)
{
    for (size_t i = 0; i < s->n_chunks; i++) {
        free(s->chunks[i]);
    }
    free((void *)s->chunks);
    s->chunks = NULL;
    s->n_chunks = 0;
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

static struct stamp_chunk *chunk_of(struct stamps *s, size_t i)
{
    const size_t size = sizeof(struct stamp_chunk *);

    if (i >= s->n_chunks) {
        size_t count = i + i / 2 + 1;
        struct stamp_chunk **chunks =
            (struct stamp_chunk **)realloc((void *)s->chunks, count * size);
        if (chunks == NULL) {
            return NULL;
        }
        memset((void *)(chunks + s->n_chunks), 0, (count - s->n_chunks) * size);
        s->chunks = chunks;
        s->n_chunks = count;
    }
    if (s->chunks[i] == NULL) {
        s->chunks[i] = calloc(1, sizeof(struct stamp_chunk));
    }
    return s->chunks[i];
}

void stamps_set(struct stamps *s, uint32_t page)
{
    struct stamp_chunk *chunk;

    assert(page > 0);
    chunk = chunk_of(s, (page - 1) / CHUNK_PAGES);
    if (chunk == NULL) {
        stamps_lose(s);
        return;
    }
    chunk->newest = chunk->txids[(page - 1) % CHUNK_PAGES] = s->upto;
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

uint32_t stamps_list(const struct stamps *s, uint64_t txid, uint32_t pages,
                     uint32_t *numbers)
{
    uint32_t count = 0;

    assert(txid >= s->since);
    for (size_t i = 0; i < s->n_chunks; i++) {
        const struct stamp_chunk *chunk = s->chunks[i];
        if (chunk == NULL || chunk->newest <= txid) {
            continue;
        }
        for (size_t k = 0; k < CHUNK_PAGES && i * CHUNK_PAGES + k < pages;
             k++) {
            if (chunk->txids[k] > txid && numbers != NULL) {
                numbers[count] = (uint32_t)(i * CHUNK_PAGES + k + 1);
            }
            count += chunk->txids[k] > txid;
        }
    }
    return count;
}
