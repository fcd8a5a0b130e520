/* Makes untrusted text, such as a file name or another program's output, safe
 * to show on a terminal or in a log.
 *
 *   a line feed, carriage return or tab                \n, \r, \t
 *   another C0 control, or a byte that is not UTF-8    \x1b
 *   DEL, a C1 control, a line or paragraph separator,
 *   or a character that reverses the text's direction  \u009b
 *
 * All other characters remain, also the backslash. Escaping a text again
 * therefore changes nothing. A JSON text keeps its value, because it can
 * contain only characters of the last row. The client library uses this module
 * too. */
#ifndef BASE_ESCAPE_H
#define BASE_ESCAPE_H

#include <stddef.h>

/* An escape sequence and its terminator need at most this many bytes. */
#define ESCAPE_BYTES 7

/* Examines the first character of `len` bytes, where `len` is at least 1, and
 * returns its length. `out` gets its escape sequence, or "" if it needs none.
 */
size_t escape_character(const char *bytes, size_t len, char out[ESCAPE_BYTES]);

/* Escapes a string in a buffer of `size` bytes, and returns it. The result is
 * one line of valid UTF-8, and loses its end if the buffer is too small. */
char *escape_text(char *text, size_t size);

#endif
