/* The commands of marmot dev, from a terminal or a pipe. */
#ifndef CLI_DEV_CONSOLE_H
#define CLI_DEV_CONSOLE_H

struct hosts;

/* Runs each command to its end before it reads the next. Returns at the end of
 * the input or after a signal, with false if a command from a pipe has failed.
 * Without a terminal and without any input, it waits for a signal. */
bool console_run(struct hosts *all);

/* Prints the last lines of the log of the host at this index. */
void console_print_log(const struct hosts *all, unsigned index);

#endif
