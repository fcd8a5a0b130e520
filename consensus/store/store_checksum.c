#include "consensus/store/store_checksum.h"

#include <stdio.h>
#include <xxhash.h>

#include "base/bytes.h"

static uint64_t hash_numbers(uint64_t a, uint64_t b, uint64_t c, uint64_t d)
{
    uint8_t bytes[32];

    put_le64(bytes, a);
    put_le64(bytes + 8, b);
    put_le64(bytes + 16, c);
    put_le64(bytes + 24, d);
    return XXH3_64bits(bytes, sizeof bytes);
}

static uint64_t hash_bytes(const void *bytes, size_t len, uint64_t seed)
{
    return XXH3_64bits_withSeed(len == 0 ? "" : bytes, len, seed);
}

sqlite3_int64 checksum_entry_type(uint32_t group, uint64_t index,
                                  const struct raft_entry *e)
{
    uint64_t hash = hash_bytes(e->buf.base, e->buf.len,
                               hash_numbers(group, index, e->term, e->type));

    return (sqlite3_int64)((hash >> 33 | 1) << 32 | e->type);
}

/* Checksums in the table `node` have 63 bits, so that -1 can mean "no row". */
static uint64_t meta_checksum(uint32_t group, uint64_t term, uint64_t vote)
{
    return hash_numbers(group, term, vote, 0) >> 1;
}

static uint64_t snapshot_checksum(const struct store_snapshot *s,
                                  uint64_t first)
{
    uint64_t hash = hash_numbers(s->index, s->term, s->conf_index, first);

    hash = hash_bytes(s->conf, s->conf_len, hash);
    return hash_bytes(s->data, s->data_len, hash) >> 1;
}

static int record(struct store_db *s, const char *table, uint32_t group,
                  uint64_t checksum)
{
    char key[32];

    snprintf(key, sizeof key, "%s.%u", table, group);
    return store_db_set_number(s, key, checksum);
}

static int compare(struct store_db *s, const char *table, uint32_t group,
                   int64_t expected)
{
    char key[32];
    int64_t recorded;
    int rv;

    if (!s->has_checksums) {
        return SQLITE_OK;
    }
    snprintf(key, sizeof key, "%s.%u", table, group);
    rv = store_db_get_number(s, key, &recorded);
    return rv == SQLITE_OK && recorded != expected ? SQLITE_CORRUPT : rv;
}

int checksum_set_meta(struct store_db *s, uint32_t group, uint64_t term,
                      uint64_t vote)
{
    return record(s, "meta", group, meta_checksum(group, term, vote));
}

int checksum_set_snapshot(struct store_db *s, uint32_t group,
                          const struct store_snapshot *snapshot, uint64_t first)
{
    return record(s, "snapshots", group, snapshot_checksum(snapshot, first));
}

int checksum_check_meta(struct store_db *s, uint32_t group,
                        const struct store_group *g)
{
    return compare(s, "meta", group,
                   (int64_t)meta_checksum(group, g->term, g->vote));
}

int checksum_check_snapshot(struct store_db *s, uint32_t group,
                            const struct store_group *g)
{
    return compare(s, "snapshots", group,
                   g->snapshot.index == 0
                       ? -1
                       : (int64_t)snapshot_checksum(&g->snapshot, g->first));
}
