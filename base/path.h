/* Splits and compares paths. Needs only libc, allocates no memory, and opens no
 * file. vfs/shared/path.h resolves symbolic links. */
#ifndef BASE_PATH_H
#define BASE_PATH_H

#include <limits.h>

/* Returns the text after the last slash, or all of `path` if it has none. */
const char *path_name(const char *path);

/* Returns the length of the text before path_name(), with the slash. */
int path_prefix_length(const char *path);

/* Writes and returns the directory of `path`, as dirname(3) does: it is "/" for
 * "/a", "." for "a", and "a" for "a/b/". */
char *path_directory(const char *path, char out[PATH_MAX]);

/* Removes the last slash and the name after it. Returns false, and changes
 * nothing, if no name would be left. */
bool path_ascend(char *path);

/* Returns true if `path` is `top` or is below it. Only the texts count. */
bool path_is_within(const char *path, const char *top);

/* Returns the part of `path` after `top` and a slash. Returns NULL if `path` is
 * not below `top`, or if `top` is empty. */
const char *path_below(const char *path, const char *top);

/* Returns true if `path` is relative, and has no empty name, "." or "..". */
bool path_is_plain(const char *path);

/* Returns true for a directory, but not for a symbolic link to one. */
bool path_is_directory(const char *path);

/* Writes the target of a symbolic link. On failure, it writes "", sets errno
 * and returns false. */
bool path_read_link(const char *link, char out[PATH_MAX]);

struct fd_path {
    char text[32];
};

/* Returns "/proc/self/fd/N", which leads to the open file even if that has been
 * renamed or has no name. Unless the caller stores the result, its text lasts
 * only until the end of the statement. */
struct fd_path path_of_fd(int fd);

#endif
