/* Rebuilds the wal-index from the WAL, block by block in private memory.
 * Readers with an open snapshot keep using the shared index, in which their
 * entries are overwritten with the same values. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "vfs/file/base_files.h"
#include "vfs/shared/sqlite_code.h"
#include "vfs/shared/wal_format.h"
#include "vfs/shared/wal_index_block.h"

#define QUICK_RECOVERY_BYTES (16 << 20)

/* The state of a recovery. It is private until a block is copied to the
 * index. */
struct recovery {
    sqlite3_file *wal;
    struct wal_cursor cursor;
    uint64_t size;     /* of the WAL in bytes */
    uint8_t *frame;    /* one frame as read */
    void *block;       /* BLOCK_BYTES: the block being built */
    uint32_t building; /* its number */
    struct wal_index_header h;
};

/* Reads the WAL's header. Returns ERR_NOT_FOUND if the file holds no log. */
static int recovery_begin(struct recovery *r, uint32_t page_size)
{
    uint8_t header[WAL_HEADER_BYTES];
    sqlite3_int64 size;
    int err = sqlite_code_err(r->wal->pMethods->xFileSize(r->wal, &size));

    if (err != 0) {
        return err;
    }
    r->size = (uint64_t)size;
    if (r->size <= WAL_HEADER_BYTES) {
        return ERR_NOT_FOUND;
    }
    err = sqlite_code_err(
        r->wal->pMethods->xRead(r->wal, header, sizeof header, 0));
    if (err == 0) {
        err = wal_cursor_begin(&r->cursor, header);
    }
    if (err != 0) {
        return err == ERR_CORRUPT ? ERR_NOT_FOUND : err;
    }
    if (r->cursor.page_size != page_size) {
        return ERR_MISMATCH;
    }
    put_be32(r->h.salt, r->cursor.salt[0]);
    put_be32(r->h.salt + 4, r->cursor.salt[1]);
    r->h.big_endian = r->cursor.big_endian;
    return 0;
}

/* The block being built takes the shared one's place. */
static int recovery_copy_block(struct recovery *r, struct wal_index *x)
{
    size_t skip = r->building == 0 ? HEADERS_BYTES : 0;
    int err = wal_index_map_block(x, r->building);

    if (err == 0) {
        memcpy((uint8_t *)x->blocks[r->building] + skip,
               (uint8_t *)r->block + skip, BLOCK_BYTES - skip);
    }
    return err;
}

/* Reads the next frame. Returns ERR_CORRUPT or ERR_SHORT at the end of the
 * log. */
static int recovery_next(struct recovery *r, struct wal_frame *frame)
{
    size_t bytes = WAL_FRAME_HEADER_BYTES + (size_t)r->cursor.page_size;
    uint64_t at = wal_frame_offset(r->cursor.page_size, r->cursor.frame + 1);
    int err;

    if (at + bytes > r->size) {
        return ERR_SHORT;
    }
    err = sqlite_code_err(r->wal->pMethods->xRead(r->wal, r->frame, (int)bytes,
                                                  (sqlite3_int64)at));
    if (err != 0) {
        return err;
    }
    return wal_cursor_next(&r->cursor, r->frame, bytes, frame);
}

static int recovery_scan(struct recovery *r, struct wal_index *x)
{
    struct wal_frame frame;
    int err;

    while ((err = recovery_next(r, &frame)) == 0) {
        struct block b;
        if (block_of(frame.number) != r->building) {
            err = recovery_copy_block(r, x);
            if (err != 0) {
                return err;
            }
            r->building = block_of(frame.number);
            memset(r->block, 0, BLOCK_BYTES);
        }
        b = block_in(r->block, r->building);
        err = block_put(&b, frame.number - b.base, frame.page);
        if (err != 0) {
            return err;
        }
        if (frame.db_pages != 0) {
            r->h.frames = frame.number;
            r->h.db_pages = frame.db_pages;
            r->h.page_size = wal_index_stored_page_size(r->cursor.page_size);
            memcpy(r->h.frame_checksum, r->cursor.checksum,
                   sizeof r->h.frame_checksum);
        }
    }
    if (err != ERR_CORRUPT && err != ERR_SHORT) {
        return err;
    }
    return recovery_copy_block(r, x);
}

/* Nothing counts as backfilled, and marks that nobody holds are free. Unlike
 * SQLite, this sets the first mark even for an empty WAL (see apply.c). */
static void recovery_reset_info(struct wal_index *x, uint32_t frames)
{
    volatile struct wal_index_info *info = wal_index_info(x);

    info->backfilled = 0;
    info->backfill_attempted = frames;
    info->read_mark[0] = 0;
    for (int i = 1; i < READ_SLOTS; i++) {
        if (base_shm_exclusive(x->db, SLOT_READ0 + i, 1) == 0) {
            info->read_mark[i] = i == 1 ? frames : READ_MARK_UNUSED;
            base_shm_unlock_exclusive(x->db, SLOT_READ0 + i, 1);
        }
    }
}

static int recovery_run(struct recovery *r, struct wal_index *x,
                        uint32_t page_size)
{
    int err = recovery_begin(r, page_size);

    if (err == 0) {
        err = recovery_scan(r, x);
    } else if (err == ERR_NOT_FOUND) {
        err = recovery_copy_block(r, x);
    }
    if (err != 0) {
        return err;
    }
    wal_index_publish(x, &r->h);
    recovery_reset_info(x, r->h.frames);
    return wal_index_cleanup(x, r->h.frames);
}

/* While the RECOVER lock is held, a reader without a busy handler fails with
 * SQLITE_BUSY_RECOVERY. Otherwise SQLite retries by itself for 10 s, so the
 * lock is taken only for a recovery that may be slow. */
static bool may_be_slow(sqlite3_file *wal)
{
    sqlite3_int64 size;

    return wal->pMethods->xFileSize(wal, &size) != SQLITE_OK ||
           size > QUICK_RECOVERY_BYTES;
}

int wal_index_recover(struct wal_index *x, sqlite3_file *wal,
                      uint32_t page_size, struct wal_index_header *h)
{
    struct recovery r = {.wal = wal};
    bool slow = may_be_slow(wal);
    int err = slow ? base_shm_exclusive(x->db, SLOT_RECOVER, 1) : 0;

    if (err != 0) {
        return err;
    }
    r.frame = malloc(WAL_FRAME_HEADER_BYTES + page_size);
    r.block = calloc(1, BLOCK_BYTES);
    if (r.frame == NULL || r.block == NULL) {
        err = -ENOMEM;
    } else {
        err = recovery_run(&r, x, page_size);
    }
    if (err == 0) {
        *h = r.h;
    }
    free(r.frame);
    free(r.block);
    if (slow) {
        base_shm_unlock_exclusive(x->db, SLOT_RECOVER, 1);
    }
    return err;
}
