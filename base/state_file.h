/* Reads the small text files in which a node keeps its state. base/new_file.h
 * writes them.
 *
 * A file that is missing, one that cannot be read and one that is corrupt give
 * different results. Only a missing file means that there is no state. */
#ifndef BASE_STATE_FILE_H
#define BASE_STATE_FILE_H

#include <stddef.h>

/* This is enough for a path and a database name. */
#define STATE_LINE_MAX 8191

/* Returns false if the line is invalid. The line has no line feed. */
typedef bool state_line_cb(void *arg, const char *line);

/* Passes each line that is not empty to `parse`. Returns 0, ERR_NOT_FOUND,
 * -errno if the file cannot be read, or ERR_CORRUPT if a line is invalid, is
 * too long or has a zero byte. Earlier lines may have been parsed before an
 * error. */
int state_file_read(const char *path, state_line_cb *parse, void *arg);

/* Returns `rv`, and describes it in `why` unless it is 0 or ERR_NOT_FOUND.
 * `remedy` says what to do about a corrupt file. */
int state_file_explain(int rv, const char *path, const char *remedy, char *why,
                       size_t size);

#endif
