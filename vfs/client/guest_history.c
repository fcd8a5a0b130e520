#include "vfs/client/guest_history.h"

#include <stdatomic.h>
#include <stddef.h>

#define ENTRIES 512
/* A shorter transaction delays the writers too little to count. */
#define LONG_MS 4u
/* A statement stops reserving after this much time in long transactions without
 * a write. If it has written before, a short transaction also resets the sum.
 */
#define READER_MS 500u
#define WRITER_MS 2000u

/* An entry has the upper bits of the key, a flag, and that sum. */
#define READ_MS 0x7fffull
#define HAS_WRITTEN 0x8000ull
#define KEY_BITS (~(READ_MS | HAS_WRITTEN))

static _Atomic uint64_t entries[ENTRIES];

/* FNV-1a */
uint64_t guest_history_key(const char *sql)
{
    uint64_t hash = 0xcbf29ce484222325ull;

    for (; sql != NULL && *sql != '\0'; sql++) {
        if (*sql < '0' || *sql > '9') {
            hash = (hash ^ (uint8_t)*sql) * 0x100000001b3ull;
        }
    }
    return hash | 1;
}

static _Atomic uint64_t *entry_of(uint64_t key)
{
    return &entries[(key >> 32) % ENTRIES];
}

static uint64_t load(uint64_t key)
{
    uint64_t entry = atomic_load(entry_of(key));

    return (entry & KEY_BITS) == (key & KEY_BITS) ? entry : key & KEY_BITS;
}

static uint64_t limit_ms(uint64_t entry)
{
    return (entry & HAS_WRITTEN) != 0 ? WRITER_MS : READER_MS;
}

struct guest_history guest_history_get(uint64_t key)
{
    uint64_t entry = load(key);

    return (struct guest_history){
        .has_written = (entry & HAS_WRITTEN) != 0,
        .only_reads = (entry & READ_MS) >= limit_ms(entry)};
}

void guest_history_note_write(uint64_t key)
{
    atomic_store(entry_of(key), (key & KEY_BITS) | HAS_WRITTEN);
}

void guest_history_note_read(uint64_t key, uint64_t open_us)
{
    uint64_t entry = load(key), ms = open_us / 1000, total = entry & READ_MS;
    uint64_t limit = limit_ms(entry);

    if (ms < LONG_MS) {
        total = (entry & HAS_WRITTEN) != 0 ? 0 : total;
    } else if (total < limit) {
        /* A single report does not change the next transaction. */
        total += ms < limit / 2 ? ms : limit / 2;
    }
    if (total != (entry & READ_MS)) {
        atomic_store(entry_of(key), (entry & ~READ_MS) | total);
    }
}
