#include "consensus/event/entries.h"

#include <assert.h>
#include <string.h>

#include "base/out_of_memory.h"

void entries_init(struct entries *e, raft_index first)
{
    memset(e, 0, sizeof *e);
    e->first = first;
}

static void drop(struct entries *e, struct raft_entry *entry)
{
    e->bytes -= entry->buf.len;
    payload_unref(entry->batch);
}

void entries_close(struct entries *e)
{
    entries_cut(e, e->first);
    free(e->all);
    e->all = NULL;
    e->front = e->capacity = 0;
}

const struct raft_entry *entries_at(const struct entries *e, raft_index index)
{
    return index >= e->first && index < e->first + e->n
               ? &e->all[e->front + (size_t)(index - e->first)]
               : NULL;
}

/* Makes space for one more entry. The space of compacted entries is reused once
 * it is more than half of the array. */
static void make_room(struct entries *e)
{
    if (e->front + e->n < e->capacity) {
        return;
    }
    if (e->front > e->n) {
        memcpy(e->all, e->all + e->front, e->n * sizeof *e->all);
        e->front = 0;
        return;
    }
    e->capacity = 2 * e->capacity + 64;
    e->all = must_grow(e->all, e->capacity * sizeof *e->all);
}

void entries_append(struct entries *e, const struct raft_entry *entry)
{
    make_room(e);
    payload_ref(entry->batch);
    e->all[e->front + e->n++] = *entry;
    e->bytes += entry->buf.len;
}

void entries_cut(struct entries *e, raft_index index)
{
    assert(index >= e->first);
    while (e->first + e->n > index) {
        drop(e, &e->all[e->front + --e->n]);
    }
}

void entries_forget(struct entries *e, raft_index index)
{
    while (e->first < index && e->n > 0) {
        drop(e, &e->all[e->front++]);
        e->first++;
        e->n--;
    }
}

void entries_restart(struct entries *e, raft_index first)
{
    entries_cut(e, e->first);
    e->front = 0;
    e->first = first;
}

uint64_t entries_bytes_from(const struct entries *e, raft_index index)
{
    const struct raft_entry *entry;
    uint64_t bytes = 0;

    if (index <= e->first) {
        return e->bytes;
    }
    for (; (entry = entries_at(e, index)) != NULL; index++) {
        bytes += entry->buf.len;
    }
    return bytes;
}

unsigned entries_within(const struct entries *e, raft_index last,
                        uint64_t bytes)
{
    const struct raft_entry *entry;
    unsigned n = 0;

    while ((entry = entries_at(e, last - n)) != NULL &&
           entry->buf.len <= bytes) {
        bytes -= entry->buf.len;
        n++;
    }
    return n;
}

const struct raft_entry *entries_conf_before(const struct entries *e,
                                             raft_index below,
                                             raft_index *index)
{
    raft_index i = below > entries_last(e) ? entries_last(e) : below - 1;

    for (; i >= e->first; i--) {
        const struct raft_entry *entry = entries_at(e, i);
        if (entry != NULL && entry->type == RAFT_CHANGE) {
            *index = i;
            return entry;
        }
    }
    return NULL;
}
