/* The commands of marmot dev, from a terminal, a pipe or a sender (control.h).
 */
#ifndef CLI_DEV_CONSOLE_H
#define CLI_DEV_CONSOLE_H

struct hosts;

/* Runs each command to its end before it reads the next, and returns the exit
 * status of marmot dev. The run ends:
 *
 * - at the end of the input, with 1 if a command from a pipe has failed;
 * - if no line has been read, when the programs have exited, with the first
 *   status that is not 0;
 * - after a signal, which is a failure only with -test.
 *
 * Empty input from a pipe or file ends nothing, and -test reads no input. */
int console_run(struct hosts *all);

/* Prints the last lines of the log of the host at this index. */
void console_print_log(const struct hosts *all, unsigned index);

#endif
