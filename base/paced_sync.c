#include "base/paced_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

/* Each piece waits for the disk, so a large file has larger pieces. */
#define PIECE_BYTES_MIN (128 << 10)
#define PIECE_BYTES_MAX (4 << 20)
#define PIECES_WANTED 128

/* If the system lacks the call, the sync that follows does all the work. */
int file_write_out(int fd)
{
    const unsigned flags = SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    struct stat st;
    off_t size = fstat(fd, &st) == 0 ? st.st_size : 0;
    off_t piece =
        (size / PIECES_WANTED / PIECE_BYTES_MIN + 1) * PIECE_BYTES_MIN;
    int error = 0;

    piece = piece < PIECE_BYTES_MAX ? piece : PIECE_BYTES_MAX;
    for (off_t at = 0; error == 0 && at + piece < size; at += piece) {
        error = sync_file_range(fd, at, piece, flags) == 0 ? 0 : errno;
    }
    return error == ENOSYS || error == EPERM || error == EINVAL ? 0 : -error;
}

int file_sync_paced(int fd)
{
    int rv = file_write_out(fd);

    return rv == 0 && fsync(fd) != 0 ? -errno : rv;
}
