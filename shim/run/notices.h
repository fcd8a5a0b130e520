/* Prints on the standard error of `marmot run` why a program's call failed.
 *
 * The supervisor keeps no open descriptor of that file, because that would keep
 * a pipe open. A line is dropped if the file cannot take it at once. */
#ifndef SHIM_RUN_NOTICES_H
#define SHIM_RUN_NOTICES_H

/* `errors` is an O_PATH descriptor of the standard error. */
void notices_setup(int errors);

/* Prints one line, unless the same one was printed lately. A program that fails
 * all the time causes at most NOTICES_MAX lines in ten seconds. */
#define NOTICES_MAX 16u
void notices_print(const char *text);

#endif
