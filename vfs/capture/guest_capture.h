/* Turns what SQLite writes to a WAL into transactions: no files, no sockets,
 * no SQLite. One object per database handle; algorithm on top of the .c.
 *
 * The door (whoever intercepts the writes) calls capture_lock when SQLite got
 * the write lock, capture_write for every write to the WAL, carries out what
 * the answer says, and calls capture_unlock. Errors are ERR_* or -errno. */
#ifndef VFS_GUEST_CAPTURE_H
#define VFS_GUEST_CAPTURE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "vfs/client/guest_client.h" /* struct proposal */
#include "vfs/shared/wal_format.h"

/* Which part of a frame SQLite writes first. */
enum capture_order {
    CAPTURE_HEADER_FIRST, /* up to 3.54 */
    CAPTURE_PAGE_FIRST,   /* from 3.55 on */
    CAPTURE_ORDER_TOLD    /* by the first write of each transaction */
};

enum capture_step {
    CAPTURE_PASS, /* write as it is */
    CAPTURE_HELD, /* report success, write nothing */
    CAPTURE_JOIN, /* write `bytes` instead: this and what was held */
    CAPTURE_FAIL  /* write nothing, report `err` */
};

struct capture_answer {
    enum capture_step step;
    bool commit; /* FAIL, JOIN: this is the commit frame */
    int err;
    const uint8_t *bytes; /* JOIN: borrowed until the next call */
    size_t len;
    int64_t offset;
};

struct capture_hooks {
    /* Decide a transaction whose last frame will be `frame`: 0 only when it
     * has been accepted. */
    int (*propose)(void *arg, const struct proposal *p, uint32_t frame);
    /* The page of a frame that was written to the WAL. */
    int (*read)(void *arg, uint32_t frame, uint8_t *image);
    void *arg;
};

enum capture_phase {
    CAPTURE_IDLE,  /* no write lock: nothing may be written */
    CAPTURE_OPEN,  /* a transaction may be written */
    CAPTURE_SHOWN, /* accepted: what follows is SQLite's own business */
    CAPTURE_LOST   /* failed at the commit: nothing more may be written */
};

struct capture {
    struct capture_hooks hooks;
    enum capture_order order;
    enum capture_order told; /* in this transaction; ORDER_TOLD: not yet */
    enum capture_phase phase;
    uint32_t page_size;
    uint32_t first;    /* frame number of numbers[0]; 0 = none yet */
    uint32_t *numbers; /* The page number of each frame. */
    uint32_t count;
    size_t capacity;
    uint32_t unsummed; /* The first frame without a checksum, or 0. */
    /* The frames as they lie in the WAL; if lean, only the one at hand. */
    uint8_t *memory;
    size_t memory_size;
    size_t buffered_max; /* bytes of images in memory */
    bool lean;           /* images only in the WAL: a large transaction */
    uint32_t half;       /* the frame of which one part has come; 0: none */
    uint8_t *place;      /* where it is put together: header and page */
    bool page_written;   /* its page is in the file already */
};

void capture_init(struct capture *c, const struct capture_hooks *hooks,
                  enum capture_order order);
void capture_close(struct capture *c);

/* SQLite has the write lock. `page_size` 0: told by the WAL header. */
void capture_lock(struct capture *c, uint32_t page_size);

void capture_write(struct capture *c, const uint8_t *bytes, size_t len,
                   int64_t offset, struct capture_answer *answer);

/* The last frame of the running transaction; 0 before the first. */
uint32_t capture_last(const struct capture *c);

/* Did SQLite write a frame of it, up to number `frame`, without a checksum? */
bool capture_unsummed(const struct capture *c, uint32_t frame);

/* Returns the header of one of its frames, which is followed by its page and by
 * the later frames. Returns NULL if the frames are only in the WAL. */
uint8_t *capture_frame(const struct capture *c, uint32_t frame);

/* Returns true if another frame would not fit into memory. From that frame on,
 * all frames are read back from the WAL. */
bool capture_is_full(const struct capture *c);

/* SQLite gave the write lock back; true when a transaction was accepted. */
bool capture_unlock(struct capture *c);

#endif
