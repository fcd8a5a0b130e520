#include "vfs/file/rewrite.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/paced_sync.h"
#include "vfs/file/apply_internal.h"
#include "vfs/shared/sqlite_code.h"

/* This holds a WAL frame, and SQLite's unix VFS writes less than 128 KiB. */
#define BUFFER_BYTES (WAL_FRAME_HEADER_BYTES + (64 << 10))
#define PIECE_BYTES (64 << 10)

bool rewrite_is_needed(const struct apply *a)
{
    return a->sync_failed;
}

static int rewrite_file(struct apply *a, sqlite3_file *file, uint8_t *buffer)
{
    const sqlite3_io_methods *io = file->pMethods;
    sqlite3_int64 size = 0;
    int err = sqlite_code_err(io->xFileSize(file, &size));

    for (sqlite3_int64 at = 0; err == 0 && at < size; at += PIECE_BYTES) {
        int len = size - at < PIECE_BYTES ? (int)(size - at) : PIECE_BYTES;

        err = sqlite_code_err(io->xRead(file, buffer, len, at));
        if (err == 0) {
            err = sqlite_code_err(io->xWrite(file, buffer, len, at));
        }
        if (err == 0 && (at + len) % UNSYNCED_BYTES_MAX == 0) {
            err = apply_sync_file(a, file);
        }
    }
    return err != 0 ? err : apply_sync_file(a, file);
}

static int read_wal(struct apply *a, uint8_t *out, size_t len, uint64_t at)
{
    sqlite3_file *wal = a->files.wal;
    int rc = wal->pMethods->xRead(wal, out, (int)len, (sqlite3_int64)at);

    return rc == SQLITE_IOERR_SHORT_READ ? ERR_CORRUPT : sqlite_code_err(rc);
}

/* Returns ERR_CORRUPT if the WAL lacks a frame that its index has. */
static int check_frames(struct apply *a, uint8_t *buffer)
{
    uint32_t page_size = a->files.page_size;
    size_t len = WAL_FRAME_HEADER_BYTES + page_size;
    struct wal_cursor cursor = {0};
    struct wal_frame frame;
    int err = read_wal(a, buffer, WAL_HEADER_BYTES, 0);

    err = err != 0 ? err : wal_cursor_begin(&cursor, buffer);
    if (err == 0 &&
        (cursor.page_size != page_size ||
         memcmp(buffer + WAL_HEADER_SALT, a->h.salt, sizeof a->h.salt) != 0)) {
        return ERR_CORRUPT;
    }
    for (uint32_t i = 1; err == 0 && i <= a->h.frames; i++) {
        err = read_wal(a, buffer, len, wal_frame_offset(page_size, i));
        err = err != 0 ? err : wal_cursor_next(&cursor, buffer, len, &frame);
    }
    return err;
}

static int rewrite_wal(struct apply *a, uint8_t *buffer)
{
    int err = rewrite_file(a, a->files.wal, buffer);

    err = err != 0 ? err : apply_load(a);
    if (err == 0 && a->h.frames > 0 &&
        (err = check_frames(a, buffer)) == ERR_CORRUPT) {
        err = wal_index_recover(&a->index, a->files.wal, a->files.page_size,
                                &a->h);
    }
    if (err == 0) {
        wal_index_state(&a->h, &a->expected);
    }
    return err;
}

static int rewrite_database(struct apply *a, uint8_t *buffer)
{
    int err = stamp_before_write(a, a->stamp.shape.size, NULL);
    int after;

    if (err != 0) {
        return err;
    }
    err = rewrite_file(a, a->files.db, buffer);
    after = stamp_after_write(a);
    return err != 0 ? err : after;
}

int rewrite_files(struct apply *a)
{
    uint8_t *buffer = malloc(BUFFER_BYTES);
    int err;

    if (buffer == NULL) {
        return -ENOMEM;
    }
    a->sync_failed = false;
    err = rewrite_wal(a, buffer);
    err = err != 0 ? err : rewrite_database(a, buffer);
    err = err != 0 ? err : folder_sync_of(a->files.name);
    a->sync_failed = err != 0;
    free(buffer);
    return err;
}
