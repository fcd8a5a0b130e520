/* The store's inside, for store.c, store_queue.c and store_thread.c (writing),
 * store_life.c (opening, reading); nobody else includes this. */
#ifndef CONSENSUS_STORE_STORE_INTERNAL_H
#define CONSENSUS_STORE_STORE_INTERNAL_H

#include "consensus/store/store_db.h"
#include "consensus/store/store_paths.h"

/* The loop writes a batch itself only if it has at most this many bytes. */
#define SMALL_BYTES (128u << 10)

enum store_work {
    WORK_APPEND, /* Writes `batch` to the ring. */
    WORK_WRITE,  /* Writes `batch` to store.db. */
    WORK_RING,   /* Copies the oldest part of the ring to store.db. */
    WORK_SWEEP,
    WORK_CHECKPOINT,
    WORK_SHRINK
};

/* Where a batch is written. */
enum store_route {
    ROUTE_RING,
    ROUTE_FILE,     /* To store.db, after all that is in the ring. */
    ROUTE_PAST_RING /* To store.db, ahead of what is in the ring. */
};

/* A thread that does one piece of work at a time. */
struct store_worker {
    struct store *store;
    uv_thread_t thread;
    uv_cond_t work;
    bool busy; /* The loop has given it work, and has not seen the result. */
    uint64_t begun_us;
    size_t bytes; /* The work may take longer in proportion to this size. */
    /* The store's mutex protects the rest. */
    bool have_work, work_done;
    enum store_work kind;
    int rv; /* An SQLite code. */
};

struct store {
    struct store_db db;
    struct store_options options;
    char *folder;
    struct store_group *loaded; /* by group, until taken; NULL: not read */
    uv_async_t wake;
    uv_timer_t idle; /* nothing was written for a while: a checkpoint is free */
    struct store_paths paths;
    uv_timer_t path_check; /* It checks `paths` even if nothing is written. */
    unsigned handles;
    uv_mutex_t mutex;
    struct store_worker ring_worker; /* Does WORK_APPEND. */
    struct store_worker file_worker; /* Does all other work. */
    struct list queued, batch;
    size_t queued_bytes;
    unsigned queued_others; /* These queued writes need ROUTE_FILE. */
    enum store_route route; /* `batch` takes this route. */
    uint64_t pushed, durable, syncs;
    struct histogram times;
    uint64_t batch_last;    /* sequence number of the last write in `batch` */
    uint64_t slow_until_ms; /* the thread writes until then */
    uint64_t concurrent_until_ms; /* Several writers are active until then. */
    uint64_t bulk_until_ms;       /* More bulk data is likely until then. */
    uint64_t shrink_at_ms;        /* It is 0 unless store.db is oversize. */
    uint64_t full_until_ms;       /* nothing is written until then */
    bool full;                    /* the reserve is used up */
    bool started, failed, said_so;
    void (*closed)(void *data);
    void *closed_data;
    /* under mutex */
    bool stop;
    char why[768]; /* It describes the last failure. */
};

/* What nobody took. */
void store_forget_loaded(struct store *s);

/* ---- store_queue.c ---- */
/* Returns the route of the next batch. The queue must not be empty. */
enum store_route store_next_route(const struct store *s);
/* Moves the next batch from the queue to `batch`, and returns its size. */
size_t store_take_batch(struct store *s);
/* Reports the writes of `batch` as durable. */
void store_complete_batch(struct store *s);
/* Returns `batch` to the front of the queue after a failure. */
void store_requeue_batch(struct store *s);

/* ---- store_thread.c ---- */
/* Returns 0 or a libuv error. */
int store_start_workers(struct store *s);
/* Waits until they have finished their work. */
void store_stop_workers(struct store *s);
/* The worker for `kind` must be idle, and is busy afterwards. */
void store_give(struct store *s, enum store_work kind, size_t bytes);
/* `batch`, to where it goes, by whoever has that. An SQLite code. */
int store_write_batch(struct store *s);
/* Say why the store fails, for whom it may concern. */
void store_note_failure(struct store *s, const char *doing, int rv);

#endif
