/* A small file that is replaced as a whole. After a power cut the old content
 * is there or the new one, and the new one once new_file_end has returned 0.
 *
 *   f = new_file_begin(path);
 *   fprintf(f, ...);
 *   rv = new_file_end(f, path);
 */
#ifndef BASE_NEW_FILE_H
#define BASE_NEW_FILE_H

#include <stdbool.h>
#include <stdio.h>

/* Open `path`.new for writing. NULL: errno says why. */
FILE *new_file_begin(const char *path);

/* The same with mode 600. It replaces a link instead of following it. */
FILE *new_file_begin_private(const char *path);

/* Put it in the place of `path`, and free `f`. Returns 0 or -errno; also when
 * something of what was printed had failed. */
int new_file_end(FILE *f, const char *path);

/* Frees `f` and deletes what was printed. `path` stays as it was. */
void new_file_cancel(FILE *f, const char *path);

/* Writes all bytes to `fd`. Returns 0 or -errno. */
int file_write_all(int fd, const void *bytes, size_t len);

/* Renames `temp` to `path` unless that exists, also on a file system without
 * hard links. Returns 0, -EEXIST or another -errno. */
int file_publish(const char *temp, const char *path);

/* Creates a directory with mode 700 unless it exists, and syncs its parent.
 * Returns 0 or -errno. */
int folder_make(const char *path);

/* Returns true if the administrator shares the directory with a group: it is
 * set-group-id or group-writable, or has a default access control list. */
bool folder_is_shared(const char *path);

/* Lets only the owner use the file at `path`, if there is one. With `create`,
 * a missing file is created empty. Returns 0 or -errno. */
int file_make_private(const char *path, bool create);

/* What was made, renamed or deleted in the folder of `path` stays so after a
 * power cut. Returns 0 or -errno. */
int folder_sync_of(const char *path);

#endif
