/* Looks at a file that is written often, without asking for its times.
 *
 * Since Linux 6.13, the first write after a request for a file's times gets an
 * exact time stamp, which also advances the clock of all other files. A stat()
 * of the -wal for each commit would therefore make every write of the Raft log
 * update its inode as well. */
#ifndef BASE_UNTIMED_STAT_H
#define BASE_UNTIMED_STAT_H

#include <sys/stat.h>

/* Works like stat(), but sets only st_dev, st_ino and st_size. `flags` is 0 or
 * AT_SYMLINK_NOFOLLOW. */
int untimed_stat(const char *path, int flags, struct stat *st);

#endif
