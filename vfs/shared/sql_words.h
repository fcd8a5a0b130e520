/* Reads the keywords at the start of an SQL statement. Pure. */
#ifndef VFS_SHARED_SQL_WORDS_H
#define VFS_SHARED_SQL_WORDS_H

/* Returns the text after the next `end`, or the end of the text. */
const char *sql_skip_until(const char *at, const char *end);

/* Returns the text after any white space and comments. */
const char *sql_skip_space(const char *at);

/* Returns the text after the lower-case `keyword`, or NULL if `at` does not
 * start with it. */
const char *sql_after_keyword(const char *at, const char *keyword);

#endif
