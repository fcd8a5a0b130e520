/* The in-memory log of one shard.
 *
 * C-Raft's event core keeps only terms, so this log holds the single copy of
 * each payload. Pending disk writes and messages hold references to the
 * payloads. Callers may ask for indexes that are not in the log. */
#ifndef CONSENSUS_EVENT_ENTRIES_H
#define CONSENSUS_EVENT_ENTRIES_H

#include <raft.h>
#include <stddef.h>
#include <stdint.h>

#include "base/payload.h"

struct entries {
    /* The entries start at `front`. Each `batch` is a struct payload. */
    struct raft_entry *all;
    size_t front, n, capacity;
    /* The index of the first entry, or of the next one if the log is empty. */
    raft_index first;
    uint64_t bytes; /* The total size of the payloads. */
};

/* Initializes an empty log whose next entry has the given index. */
void entries_init(struct entries *e, raft_index first);
void entries_close(struct entries *e);

static inline raft_index entries_last(const struct entries *e)
{
    return e->first + e->n - 1;
}

/* Returns the entry, or NULL if it is not in the log. The later entries follow
 * it in memory, and all are valid until the log changes. */
const struct raft_entry *entries_at(const struct entries *e, raft_index index);

/* Appends an entry, and adds a reference to the struct payload in its
 * `batch`. */
void entries_append(struct entries *e, const struct raft_entry *entry);
/* Removes the entries from `index` on. */
void entries_cut(struct entries *e, raft_index index);
/* Removes the entries before `index`. */
void entries_forget(struct entries *e, raft_index index);
/* Removes all entries. The next entry has the given index. */
void entries_restart(struct entries *e, raft_index first);

uint64_t entries_bytes_from(const struct entries *e, raft_index index);
/* Returns how many entries, counting back from `last`, fit in `bytes`. */
unsigned entries_within(const struct entries *e, raft_index last,
                        uint64_t bytes);
/* Returns the last configuration before `below`, or NULL. */
const struct raft_entry *entries_conf_before(const struct entries *e,
                                             raft_index below,
                                             raft_index *index);

#endif
