/* An intrusive hash table with chaining.
 *
 * The table stores links and their hashes, but no keys: the caller compares the
 * key of each candidate. Equal keys are allowed, and the link that was added
 * last is found first. A zeroed table or link is valid and empty. */
#ifndef BASE_HASH_TABLE_H
#define BASE_HASH_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct hash_link {
    struct hash_link *next;
    uint32_t hash;
    bool linked;
};

struct hash_table {
    struct hash_link **buckets;
    uint32_t n_buckets; /* This is 0 or a power of two. */
    uint32_t count;
};

uint32_t hash_bytes(const void *bytes, size_t len);
uint32_t hash_text(const char *text);

/* Frees the buckets. The links belong to the caller. */
void hash_table_close(struct hash_table *t);

/* Adds `link`, or moves it if it is in the table already. The process exits if
 * there is no memory for the first buckets. */
void hash_table_put(struct hash_table *t, struct hash_link *link,
                    uint32_t hash);
/* Does nothing if `link` is not in the table. */
void hash_table_remove(struct hash_table *t, struct hash_link *link);

/* These return the links that have the hash, and then NULL. */
struct hash_link *hash_table_first(const struct hash_table *t, uint32_t hash);
struct hash_link *hash_table_next(const struct hash_link *link);

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_hashed(link, table, hash)                                     \
    for (struct hash_link *link = hash_table_first(table, hash); link != NULL; \
         link = hash_table_next(link))
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
