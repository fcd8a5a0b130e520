/* Notices a -wal that a program has truncated or overwritten. */
#include <string.h>

#include "base/bytes.h"
#include "base/inode.h"
#include "base/untimed_stat.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/wal_file.h"

/* A write after a truncation restores the size, but not the header. */
static bool has_lost_header(const struct apply *a,
                            const struct wal_index_header *h)
{
    sqlite3_file *wal = a->files.wal;
    uint8_t header[WAL_HEADER_BYTES];

    return wal_file_is_awake(wal) &&
           wal->pMethods->xRead(wal, header, sizeof header, 0) == SQLITE_OK &&
           (get_be32(header) == 0 ||
            memcmp(header + WAL_HEADER_SALT, h->salt, sizeof h->salt) != 0);
}

static bool is_shorter(const struct apply *a, off_t size)
{
    const struct file_identity *ours = &a->identity[1];
    struct stat st;

    return untimed_stat(sqlite3_filename_wal(a->files.name), 0, &st) == 0 &&
           inode_is(&st, ours->device, ours->inode) && st.st_size < size;
}

bool apply_wal_is_cut(const struct apply *a, off_t seen_size)
{
    struct wal_index_header h;
    off_t end;

    if (wal_index_read(&a->index, &h) != 0 || h.frames == 0) {
        return false;
    }
    end = (off_t)wal_frame_offset(a->files.page_size, h.frames + 1);
    return ((seen_size < end && is_shorter(a, end)) ||
            has_lost_header(a, &h)) &&
           wal_index_unchanged(&a->index, &h);
}
