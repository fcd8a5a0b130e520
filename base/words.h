/* Splits a command into words without a shell. */
#ifndef BASE_WORDS_H
#define BASE_WORDS_H

#include <stddef.h>

/* Splits `text` in place at blanks. Single quotes, double quotes and
 * backslashes work as in sh, and nothing is expanded. `words` has space for
 * `max` words and the final NULL. Returns the number of words, or -EINVAL for
 * an unclosed quote, -ENOTSUP for an unquoted operator or variable of sh, or
 * -E2BIG. */
int words_split(char *text, char **words, size_t max);

#endif
