/* The error message of a command. The client library must not use it. */
#ifndef BASE_COMMAND_ERROR_H
#define BASE_COMMAND_ERROR_H

/* Print `marmot: ...` to stderr. Returns 1, the exit status. */
int cli_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
