#include "vfs/file/tail.h"

#include "vfs/file/apply_internal.h"
#include "vfs/shared/sqlite_code.h"

bool tail_lock(struct apply *a)
{
    pthread_mutex_lock(&a->tail_mutex);
    if (a->tail_frozen) {
        pthread_mutex_unlock(&a->tail_mutex);
        return false;
    }
    return true;
}

void tail_unlock(struct apply *a)
{
    pthread_mutex_unlock(&a->tail_mutex);
}

void tail_thaw(struct apply *a)
{
    a->tail_frozen = false;
}

/* A running checkpoint may be using the file offset of a->files.wal. */
static int read_frame(const struct apply *a, uint32_t frame, uint8_t *image)
{
    uint32_t size = a->files.page_size;
    uint64_t offset = wal_frame_offset(size, frame) + WAL_FRAME_HEADER_BYTES;
    struct base_files files;
    int err = base_files_share(&a->files, &files);

    if (err == 0) {
        err = sqlite_code_err(files.wal->pMethods->xRead(
            files.wal, image, (int)size, (sqlite3_int64)offset));
        base_files_close(&files);
    }
    return err;
}

int tail_read(struct apply *a, uint32_t number, uint8_t *image)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    struct wal_index_header h;
    uint32_t frame = 0;
    int err;

    if (tail_lock(a)) {
        a->tail_frozen = true;
        tail_unlock(a);
    }
    err = wal_index_read(&a->index, &h);
    if (err == 0) {
        err = wal_index_find(&a->read_index, 1, h.frames, number, &frame);
    }
    if (err != 0) {
        return err;
    }
    if (frame == 0) {
        return apply_read(a, number, image);
    }
    /* A recovery would find this frame even if a checkpoint has skipped it. So
     * readers must find it too, and the next checkpoint must copy it. */
    if (frame <= info->backfilled) {
        __atomic_store_n(&info->backfilled, frame - 1, __ATOMIC_SEQ_CST);
    }
    return read_frame(a, frame, image);
}
