/* File system checks with three results: yes, no, and could not tell.
 *
 * A failed call proves that a file is absent only if errno says so. EACCES,
 * EIO, EMFILE and ENOMEM say nothing about the file. */
#ifndef BASE_PROBE_H
#define BASE_PROBE_H

#include <sys/stat.h>

/* Translates the errno of a call that took a path. Returns ERR_NOT_FOUND if
 * nothing is at the path, and otherwise -error. */
int probe_error(int error);

/* These return 0 if something is at `path`, ERR_NOT_FOUND, or -errno. */
int probe_path(const char *path);
int probe_stat(const char *path, struct stat *st);

#endif
