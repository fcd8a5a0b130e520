/* store.ring is a preallocated ring buffer beside store.db. Log writes go there
 * first, which costs a write and a sync of a few blocks instead of a
 * transaction.
 *
 * Block numbers count from the opening of the store, and wrap around in the
 * file. Functions return SQLite codes. One thread writes, while another may
 * call ring_replay() and ring_keep(). */
#ifndef CONSENSUS_STORE_STORE_RING_H
#define CONSENSUS_STORE_STORE_RING_H

#include <stdatomic.h>

#include "consensus/store/store_record.h"

#define RING_BLOCK 4096u
#define RING_BLOCKS_MIN 2048u
#define RING_BLOCKS_MAX 16384u
#define RING_ALL UINT64_MAX

struct ring_shape {
    uint64_t blocks;
    uint64_t record_blocks; /* A record has at most this many. */
};

#define RING_SHAPE_FORMAT_3 ((struct ring_shape){2048, 32})
#define RING_SHAPE(blocks) ((struct ring_shape){(blocks), (blocks) / 32})

struct ring {
    bool open;
    struct ring_shape shape;
    _Atomic bool over; /* The ring accepts no more writes. */
    int fd;
    uint64_t starts;       /* The store's current start. */
    _Atomic uint64_t next; /* The block of the next record. */
    _Atomic uint64_t last; /* The block of the last record. */
    _Atomic uint64_t kept; /* The block of the last record in store.db. */
    uint8_t *out;
};

/* Starts accepting writes. The file is created or resized, so store.db must not
 * depend on it. Returns 0 or -errno. */
int ring_begin(struct ring *r, const char *folder, struct ring_shape shape,
               uint64_t starts);

/* Opens the ring of an earlier start, so that ring_verify() can examine the
 * records after `kept`. Returns 0 or -errno. */
int ring_find(struct ring *r, const char *folder, struct ring_shape shape,
              uint64_t starts, uint64_t kept);
/* After ring_find: find the last record that can be replayed. `synced` is the
 * block of a record that is known to have been synced, or 0. Returns SQLITE_OK
 * if at most a torn write follows that record. Otherwise returns SQLITE_CORRUPT
 * or a read error, and `bad_block` is where the missing record begins. */
int ring_verify(struct ring *r, uint64_t synced, uint64_t *bad_block);
void ring_close(struct ring *r);

/* Returns how many bytes of writes a record can have. */
size_t ring_record_capacity(const struct ring *r);
/* Returns true if the ring accepts another record now. */
bool ring_has_room(const struct ring *r);
/* Writes and syncs a record. After a failure, the ring accepts no more
 * writes. */
int ring_write(struct ring *r, const struct list *writes);

/* Blocks that store.db does not have yet. */
uint64_t ring_waiting(const struct ring *r);
/* Passes the writes that store.db lacks to `take`, in order, and stops at the
 * first record that is `blocks` or more past `kept`. `last` is set to the last
 * record that was read. Call ring_keep with it once store.db has synced. */
int ring_replay(const struct ring *r, uint64_t blocks,
                int (*take)(void *data, const struct store_write *w),
                void *data, uint64_t *last);
void ring_keep(struct ring *r, uint64_t last);

#endif
