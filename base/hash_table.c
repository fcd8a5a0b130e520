#include "base/hash_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"

#define BUCKETS_MIN 8u

/* FNV-1a. Its low bits are weak, so the high half is folded into them. */
uint32_t hash_bytes(const void *bytes, size_t len)
{
    const uint8_t *at = bytes;
    uint64_t hash = 0xcbf29ce484222325u;

    for (size_t i = 0; i < len; i++) {
        hash = (hash ^ at[i]) * 0x100000001b3u;
    }
    return (uint32_t)(hash ^ hash >> 32);
}

uint32_t hash_text(const char *text)
{
    return hash_bytes(text, strlen(text));
}

void hash_table_close(struct hash_table *t)
{
    free(t->buckets);
    *t = (struct hash_table){0};
}

static struct hash_link **bucket_of(const struct hash_table *t, uint32_t hash)
{
    return &t->buckets[hash & (t->n_buckets - 1)];
}

/* Splits each chain in two and keeps its order. If memory is short, the chains
 * just get longer. */
static void grow(struct hash_table *t)
{
    struct hash_link **buckets =
        calloc(2 * (size_t)t->n_buckets, sizeof(struct hash_link *));

    if (buckets == NULL) {
        return;
    }
    for (uint32_t i = 0; i < t->n_buckets; i++) {
        struct hash_link **ends[2] = {&buckets[i], &buckets[i + t->n_buckets]};
        for (struct hash_link *l = t->buckets[i]; l != NULL; l = l->next) {
            bool upper = (l->hash & t->n_buckets) != 0;
            *ends[upper] = l;
            ends[upper] = &l->next;
        }
        *ends[0] = *ends[1] = NULL;
    }
    free(t->buckets);
    t->buckets = buckets;
    t->n_buckets *= 2;
}

void hash_table_put(struct hash_table *t, struct hash_link *link, uint32_t hash)
{
    hash_table_remove(t, link);
    if (t->n_buckets == 0) {
        t->buckets = must_alloc(BUCKETS_MIN * sizeof(struct hash_link *));
        t->n_buckets = BUCKETS_MIN;
    } else if (t->count >= t->n_buckets) {
        grow(t);
    }
    *link = (struct hash_link){*bucket_of(t, hash), hash, true};
    *bucket_of(t, hash) = link;
    t->count++;
}

void hash_table_remove(struct hash_table *t, struct hash_link *link)
{
    struct hash_link **at;

    if (!link->linked) {
        return;
    }
    at = bucket_of(t, link->hash);
    while (*at != link) {
        at = &(*at)->next;
    }
    *at = link->next;
    link->linked = false;
    t->count--;
}

static struct hash_link *match(struct hash_link *link, uint32_t hash)
{
    while (link != NULL && link->hash != hash) {
        link = link->next;
    }
    return link;
}

struct hash_link *hash_table_first(const struct hash_table *t, uint32_t hash)
{
    return t->n_buckets == 0 ? NULL : match(*bucket_of(t, hash), hash);
}

struct hash_link *hash_table_next(const struct hash_link *link)
{
    return match(link->next, link->hash);
}
