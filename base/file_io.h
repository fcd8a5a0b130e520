/* Reads small files, and copies files. Needs only libc. base/new_file.h writes
 * files.
 *
 * Closing any descriptor of a file drops the process's POSIX locks on it. Do
 * not pass a database that this process may have locked. */
#ifndef BASE_FILE_IO_H
#define BASE_FILE_IO_H

#include <sys/types.h>

/* Closes `fd` unless it is negative. It preserves errno. */
void close_if_open(int fd);

/* Reads up to `size` bytes from `fd`, and closes it. `fd` may be the -1 of a
 * failed open(). Returns the number of bytes, or -errno. */
ssize_t file_read_and_close(int fd, void *out, size_t size);

/* The same for the file at `path`. `flags` adds to O_RDONLY and O_CLOEXEC. */
ssize_t file_read_start(const char *path, int flags, void *out, size_t size);

/* Reads up to `size` - 1 bytes, and terminates them. Returns their number, or
 * -errno with an empty text. */
ssize_t file_read_text(const char *path, char *text, size_t size);

/* Copies the rest of the file `from` to `to`. Returns 0, or -errno with errno
 * still set. */
int file_copy(int from, int to);

#endif
