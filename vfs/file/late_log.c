/* SQLite takes no locks on either log, so closing them here releases none. */
#include "vfs/file/late_log.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/file_io.h"
#include "base/inode.h"
#include "base/untimed_stat.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/wal_owner.h"

#define READ_FLAGS (O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC)
/* Each reset of the WAL increments the first salt. So many resets may lie
 * between the header and the expected state, in either direction. */
#define RESETS_MAX 4096u
/* These are offsets in the header of a frame. */
enum { COMMIT_AT = 4, SALT_AT = 8, CHECKSUM_AT = 16 };

static bool read_frame(int fd, const struct wal_cursor *start, uint32_t number,
                       uint8_t *out, size_t len)
{
    return pread(fd, out, len,
                 (off_t)wal_frame_offset(start->page_size, number)) ==
               (ssize_t)len &&
           get_be32(out + SALT_AT) == start->salt[0];
}

/* A rejected commit can leave the header of its last frame without the page. */
static bool is_valid_frame(int fd, struct wal_cursor at, uint32_t number)
{
    size_t len = WAL_FRAME_HEADER_BYTES + (size_t)at.page_size;
    uint8_t *bytes = malloc(len);
    struct wal_frame frame;
    bool valid;

    if (bytes == NULL) {
        return false;
    }
    if (number > 1 &&
        read_frame(fd, &at, number - 1, bytes, WAL_FRAME_HEADER_BYTES)) {
        at.checksum[0] = get_be32(bytes + CHECKSUM_AT);
        at.checksum[1] = get_be32(bytes + CHECKSUM_AT + 4);
    }
    valid = read_frame(fd, &at, number, bytes, len) &&
            wal_cursor_next(&at, bytes, len, &frame) == 0;
    free(bytes);
    return valid;
}

/* A session that rolls back also leaves an unknown salt, but no commit. */
static bool has_foreign_commit(struct apply *a, int fd)
{
    struct late_log *seen = &a->late_log;
    uint8_t header[WAL_HEADER_BYTES], frame[WAL_FRAME_HEADER_BYTES];
    struct wal_cursor start;

    if (pread(fd, header, sizeof header, 0) != (ssize_t)sizeof header ||
        wal_cursor_begin(&start, header) != 0 ||
        start.salt[0] - get_be32(a->expected.salt) + RESETS_MAX <=
            2 * RESETS_MAX) {
        return false;
    }
    if (seen->salt != start.salt[0]) {
        seen->salt = start.salt[0];
        seen->frames = 0;
    }
    while (read_frame(fd, &start, seen->frames + 1, frame, sizeof frame)) {
        if (get_be32(frame + COMMIT_AT) != 0) {
            return is_valid_frame(fd, start, seen->frames + 1);
        }
        seen->frames++;
    }
    return false;
}

/* rescue_look() notices a -wal with another inode. */
static bool wal_was_overwritten(struct apply *a)
{
    const char *path = sqlite3_filename_wal(a->files.name);
    struct stat st;
    bool overwritten;
    int fd;

    if (untimed_stat(path, 0, &st) != 0 ||
        st.st_size <= (off_t)WAL_HEADER_BYTES ||
        !inode_is(&st, a->identity[1].device, a->identity[1].inode)) {
        return false;
    }
    fd = open(path, READ_FLAGS);
    if (fd < 0) {
        return false;
    }
    overwritten = has_foreign_commit(a, fd);
    close(fd);
    return overwritten;
}

/* SQLite writes no journal in WAL mode, and cannot roll one back while the node
 * has the database open. */
static bool has_hot_journal(const struct apply *a)
{
    static const uint8_t magic[] = {0xd9, 0xd5, 0x05, 0xf9,
                                    0x20, 0xa1, 0x63, 0xd7};
    uint8_t start[sizeof magic];

    return file_read_start(sqlite3_filename_journal(a->files.name), READ_FLAGS,
                           start, sizeof start) == sizeof start &&
           memcmp(start, magic, sizeof magic) == 0;
}

bool late_log_find(struct apply *a)
{
    struct late_log *seen = &a->late_log;

    seen->wal = seen->wal || wal_was_overwritten(a);
    seen->journal = seen->journal || has_hot_journal(a);
    return late_log_was_found(a);
}

bool late_log_was_found(const struct apply *a)
{
    return a->late_log.wal || a->late_log.journal;
}

int late_log_save_wal(struct apply *a)
{
    return wal_was_overwritten(a)
               ? wal_owner_save(sqlite3_filename_wal(a->files.name))
               : 0;
}
