/* Keeps a WAL that has filled the disk from blocking its own checkpoint.
 *
 * A long reader can let the WAL fill the disk. Only a checkpoint frees that
 * space, so a checkpoint must not need any. Each commit therefore *reserves*
 * the space by which it grows the database: it allocates blocks beyond the end
 * of the file, whose size and content stay the same. A commit that cannot do so
 * fails with ERR_FULL.
 *
 * Such a failure sets `lacks_space`. apply_has_spare_room() then asks for a
 * checkpoint, and the next reset frees the blocks that an empty WAL normally
 * keeps. A file system that cannot allocate ahead gets only that second rule.
 */
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"

/* What an empty WAL keeps of its file: blocks that were written before are
 * written faster. */
#define WAL_FRAMES_KEPT 4096u
/* A shorter WAL is not what fills a disk, so its commits reserve nothing. */
#define LONG_WAL_BYTES (1u << 20)

uint64_t apply_file_bytes(sqlite3_file *file)
{
    sqlite3_int64 size;

    return file->pMethods->xFileSize(file, &size) == SQLITE_OK ? (uint64_t)size
                                                               : 0;
}

uint64_t apply_wal_bytes_kept(const struct apply *a)
{
    uint32_t frames = a->lacks_space ? 0 : WAL_FRAMES_KEPT << a->wal_scale;

    return wal_frame_offset(a->files.page_size, frames + 1);
}

bool apply_has_spare_room(const struct apply *a)
{
    struct wal_index_header h;
    uint32_t size = a->files.page_size;

    if (wal_index_read(&a->index, &h) != 0) {
        return false;
    }
    return apply_file_bytes(a->files.wal) > apply_wal_bytes_kept(a) ||
           (h.frames > 0 &&
            apply_file_bytes(a->files.db) > (uint64_t)h.db_pages * size);
}

/* Returns true only if the disk is known to have less free space. */
static bool exceeds_free_space(const struct apply *a, int64_t bytes)
{
    struct statvfs fs;

    return statvfs(a->files.name, &fs) == 0 && fs.f_blocks > 0 &&
           MAX(fs.f_bavail, geteuid() == 0 ? fs.f_bfree : 0) * fs.f_frsize <
               (uint64_t)bytes;
}

/* A failed allocation can keep all free blocks, so a check precedes it. The
 * space up to `committed` may be reserved from before the file was opened. */
static bool allocate(struct apply *a, int64_t committed, int64_t end)
{
    int64_t start = MAX(a->reserved, a->stamp.shape.size);

    if (exceeds_free_space(a, MAX(end - MAX(start, committed), 0)) ||
        !db_handle_allocate(a->files.db, start, end)) {
        return false;
    }
    a->reserved = end;
    return true;
}

/* An allocation changes the file's time, as a write does, so the hash file must
 * allow it. If a program has overwritten the file, the next checkpoint reports
 * that. */
static int reserve(struct apply *a, int64_t size)
{
    int64_t page_size = a->files.page_size;
    struct wal_index_header h;
    bool fits;

    if (size <= MAX(a->reserved, a->stamp.shape.size)) {
        return 0;
    }
    if (wal_index_read(&a->index, &h) != 0) {
        h = (struct wal_index_header){};
    }
    if ((h.frames * page_size < LONG_WAL_BYTES &&
         apply_file_bytes(a->files.wal) < LONG_WAL_BYTES) ||
        stamp_before_write(a, a->stamp.shape.size, NULL) != 0) {
        return 0;
    }
    hash_file_before_write(a);
    fits = allocate(a, h.db_pages * page_size, size + RESERVE_AHEAD_BYTES) ||
           allocate(a, h.db_pages * page_size, size);
    (void)stamp_after_write(a);
    if (!fits) {
        a->lacks_space = true;
    }
    return fits ? 0 : ERR_FULL;
}

/* No commit waits for a checkpoint's write. The next one reserves for both. */
int apply_reserve(struct apply *a, uint32_t db_pages)
{
    int err = 0;

    if (pthread_mutex_trylock(&a->file_mutex) == 0) {
        err = reserve(a, (int64_t)db_pages * a->files.page_size);
        pthread_mutex_unlock(&a->file_mutex);
    }
    return err;
}
