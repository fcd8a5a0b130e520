#include "vfs/capture/guest_deferred.h"

#include <string.h>

#include "vfs/capture/guest_resum.h"
#include "vfs/client/guest_wal.h"

static size_t bytes_of(const struct capture *c)
{
    return c->count * (WAL_FRAME_HEADER_BYTES + (size_t)c->page_size);
}

const uint8_t *guest_deferred_at(const struct guest_db *db, int64_t offset,
                                 size_t len)
{
    const struct capture *c = &db->capture;
    int64_t from;

    if (!db->defers || c->count == 0) {
        return NULL;
    }
    from = offset - (int64_t)wal_frame_offset(c->page_size, c->first);
    return from >= 0 && (uint64_t)from + len <= bytes_of(c)
               ? capture_frame(c, c->first) + from
               : NULL;
}

static int write_frames(struct guest_db *db)
{
    const struct capture *c = &db->capture;
    const uint8_t *bytes = capture_frame(c, c->first);
    uint64_t offset = wal_frame_offset(c->page_size, c->first);
    int rc = SQLITE_OK;

    for (size_t left = bytes_of(c), len; left > 0 && rc == SQLITE_OK;
         left -= len, bytes += len, offset += len) {
        len = left < WAL_WRITE_BYTES_MAX ? left : WAL_WRITE_BYTES_MAX;
        rc = guest_wal_put_frames(db, bytes, len, (int64_t)offset);
    }
    return rc;
}

int guest_deferred_spill(struct guest_db *db)
{
    int rc = write_frames(db);

    db->defers = rc != SQLITE_OK;
    return rc;
}

int guest_deferred_prepare(struct guest_db *db)
{
    uint8_t *commit = capture_frame(&db->capture, capture_last(&db->capture));
    uint8_t header[WAL_FRAME_HEADER_BYTES];
    int rc;

    if (guest_resum_memory(db) != 0) {
        return SQLITE_IOERR_READ;
    }
    memcpy(header, commit, sizeof header);
    memset(commit, 0, sizeof header);
    rc = write_frames(db);
    memcpy(commit, header, sizeof header);
    return rc;
}
