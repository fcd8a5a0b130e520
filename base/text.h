/* Files that people write: lines, however an editor or a script saves them.
 *
 * A byte-order mark, any kind of line end, blanks around a line, lines with
 * nothing on them and comments count for nothing. A comment is a # where a line
 * begins or behind a blank, and what follows. */
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include <stddef.h>

struct text {
    char *at;        /* what has not been read */
    unsigned number; /* of the last line, from 1 */
};

/* `bytes` has `len` of them and a 0, is changed, and stays the caller's.
 * Returns 0, or ERR_MISMATCH: it is no plain text, from line t->number on. */
int text_open(struct text *t, char *bytes, size_t len);

/* Reads a file of at most 1 MiB and opens it. The caller frees *bytes in any
 * case. Returns 0, -errno, or ERR_MISMATCH as text_open() does. */
int text_read(struct text *t, const char *path, char **bytes);

/* Splits a line such as "db-path /a.db" or "-db-path=/a.db" in place. Returns
 * the name. The value may be empty. */
char *text_setting(char *line, char **value);

/* The next line that says something. NULL: there is none. */
char *text_next(struct text *t);

/* What nobody means to write: "a no-break space", or NULL. */
const char *text_fault(const char *line);

#endif
