#include "vfs/client/guest_history.h"

#include <stdatomic.h>
#include <stddef.h>

#include "vfs/shared/slot_word.h"

#define ENTRIES 512
/* A shorter transaction delays the writers too little to count. */
#define LONG_MS 100u
/* One transaction counts for no more than its reservation, so a single report
 * does not change what happens to the next transaction. */
#define COUNTED_MS_MAX (SLOT_RESERVATION_US / 1000)
#define ONLY_READS_MS (2 * (uint64_t)COUNTED_MS_MAX)

/* An entry has the upper bits of the key, a flag, and the milliseconds of the
 * long read transactions since the last write or short transaction. */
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

struct guest_history guest_history_get(uint64_t key)
{
    uint64_t entry = load(key);

    return (struct guest_history){
        .has_written = (entry & HAS_WRITTEN) != 0,
        .only_reads = (entry & READ_MS) >= ONLY_READS_MS};
}

void guest_history_note_write(uint64_t key)
{
    atomic_store(entry_of(key), (key & KEY_BITS) | HAS_WRITTEN);
}

void guest_history_note_read(uint64_t key, uint64_t open_us)
{
    uint64_t entry = load(key), ms = open_us / 1000, total = entry & READ_MS;

    if (ms < LONG_MS) {
        total = 0;
    } else if (total < ONLY_READS_MS) {
        total += ms < COUNTED_MS_MAX ? ms : COUNTED_MS_MAX;
    }
    if (total != (entry & READ_MS)) {
        atomic_store(entry_of(key), (entry & ~READ_MS) | total);
    }
}
