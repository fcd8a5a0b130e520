/* Escapes (escape.h) everything that a program prints with stdio, so that no
 * message can control a terminal. The client library must not use this module.
 *
 * A stream cannot tell a message's own line feeds and tabs from those in a
 * name, so it lets both pass. cli_fail(), tables, conditions and the log escape
 * these too. Any other message passes a file name through output_line(). */
#ifndef BASE_OUTPUT_H
#define BASE_OUTPUT_H

#include <stdio.h>

/* Replaces stdout and stderr. Call it before the first output. Binary data and
 * the program's own terminal controls must then go to the descriptors. */
void output_escape_streams(void);

/* Returns a stream that escapes its text, and writes it to the borrowed `fd`.
 * `mode` is the buffering, as for setvbuf(). */
FILE *output_open(int fd, int mode);

/* Returns `text` as one escaped line, which the caller frees. */
char *output_line(const char *text) __attribute__((returns_nonnull));

#endif
