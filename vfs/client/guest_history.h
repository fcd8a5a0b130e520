/* Remembers what became of the transactions that began with a statement, so
 * that guest_reserve.c can tell a report or an idle poll from a writer.
 *
 * The history belongs to the process, and any thread may use it. It is a small
 * cache, in which a statement can displace another. */
#ifndef VFS_CLIENT_GUEST_HISTORY_H
#define VFS_CLIENT_GUEST_HISTORY_H

#include <stdint.h>

struct guest_history {
    bool has_written; /* One of its transactions has tried to write. */
    /* Its transactions have stayed open for long without a write. */
    bool only_reads;
};

/* Returns a number that is not 0. Statements that differ only in their digits
 * have the same key. `sql` may be NULL. */
uint64_t guest_history_key(const char *sql);

struct guest_history guest_history_get(uint64_t key);

void guest_history_note_write(uint64_t key);

/* A transaction has ended after `open_us`, without an attempt to write. */
void guest_history_note_read(uint64_t key, uint64_t open_us);

#endif
