/* struct apply, shared by apply.c, apply_write.c, checkpoint.c and
 * page_reader.c. */
#ifndef VFS_APPLY_INTERNAL_H
#define VFS_APPLY_INTERNAL_H

#include <pthread.h>
#include <sys/stat.h>

#include "vfs/file/apply.h"
#include "vfs/file/base_files.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/late_log.h"
#include "vfs/file/stamp.h"
#include "vfs/shared/wal_format.h"
#include "vfs/shared/wal_index.h"

/* The transaction being written; see apply_write.c. */
struct apply_txn {
    bool open;
    uint32_t db_pages;
    struct wal_cursor cursor; /* behind the last sealed frame */
    uint8_t *buffer;          /* frames that are not in the file yet */
    uint32_t buffered;        /* frames in it */
    uint32_t capacity;        /* frames that it has memory for */
    uint32_t capacity_max;    /* frames that one write may have */
    uint32_t *pages;          /* page number of each frame, in order */
    uint32_t count, room;
};

/* A reservation includes this much for later commits, if the disk has it. */
#define RESERVE_AHEAD_BYTES (1 << 20)

struct apply {
    struct base_files files;
    struct wal_index index;
    struct wal_index read_index; /* apply_read's own, beside a checkpoint */
    struct wal_index checkpoint_index; /* A checkpoint maps blocks here. */
    struct wal_index_header h;         /* as read last */
    struct wal_state expected;
    struct file_identity identity[IDENTITIES];
    struct stamp stamp;
    struct hash_file hashes;
    struct late_log late_log;
    _Atomic uint64_t identified_us; /* they were still there */
    uint32_t sequence;              /* of resets; only informs */
    apply_record_cb record;
    void *record_arg;
    struct apply_txn txn;
    bool holds_write, holds_ckpt; /* SHARED */
    bool keeps_locks;             /* They outlive apply_close(). */
    bool keeps_sidecars;          /* So do the -wal and the -shm. */
    _Atomic bool alone;           /* WRITE may stay exclusive. */
    _Atomic unsigned wal_scale;
    bool sync_failed;           /* nobody knows what the disk holds */
    pthread_mutex_t tail_mutex; /* tail.c owns it and tail_frozen. */
    bool tail_frozen;
    /* It is held while the database file changes, and guards `reserved`. */
    pthread_mutex_t file_mutex;
    int64_t reserved;         /* The file has disk space up to this size. */
    _Atomic bool lacks_space; /* The next reset leaves the WAL no space. */
};

/* Read the header into a->h, rebuilding a torn index first: only while no
 * session has the write slot. */
int apply_load(struct apply *a);

/* Returns the size of the database file or the WAL, or 0 if it is unknown. */
uint64_t apply_file_bytes(sqlite3_file *file);

/* Returns the size to which a reset shortens the WAL. */
uint64_t apply_wal_bytes_kept(const struct apply *a);

/* Makes `h` the header that readers see. */
void apply_publish(struct apply *a, struct wal_index_header *h);

/* Pages in the database by header `h`, which says 0 after a recovery that
 * found an empty WAL: the file's size counts then. ERR_CORRUPT when the header
 * names far more than file and WAL hold. */
int apply_count_pages(const struct apply *a, const struct wal_index_header *h,
                      uint32_t *pages);

/* fsync; after one that failed all others fail too. */
int apply_sync_file(struct apply *a, sqlite3_file *file);

int apply_tell(struct apply *a, const struct wal_state *state, bool advances);

/* Is the state in a->h the one that we left, or that a session has told? */
bool apply_is_expected(const struct apply *a);
/* The same for another header. */
bool apply_expects(const struct apply *a, const struct wal_index_header *h);

/* Start the WAL over if it is written back and nobody reads from it: a
 * transaction follows at once. a->h has been read under its lock. */
int apply_reuse_wal(struct apply *a);

/* Truncates a checkpointed WAL if no transaction is open. A WAL that programs
 * keep open then cannot harm a file that is later put at the path. */
void apply_empty_wal(struct apply *a);

/* Returns true if a program has truncated or overwritten the WAL, so that it
 * lacks frames of the wal-index. A session may write meanwhile. `seen_size`
 * saves a system call if the caller has just seen the file, and is 0 otherwise.
 */
bool apply_wal_is_cut(const struct apply *a, off_t seen_size);

#endif
