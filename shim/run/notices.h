/* Prints on the standard error of `marmot run` why a program's call failed.
 *
 * The supervisor reopens that file for each line, because an open descriptor
 * would keep a pipe open. A socket, or a pipe or terminal of another user,
 * cannot be reopened, and stays open until the program exits. A regular file
 * stays open too, so that both write at the same offset. A line that the file
 * cannot take at once goes to syslog. */
#ifndef SHIM_RUN_NOTICES_H
#define SHIM_RUN_NOTICES_H

/* Returns a descriptor for notices_setup(), which takes it. The caller may
 * change its number in between. */
int notices_open(void);
void notices_setup(int errors);
/* Call this when the program has exited. */
void notices_release(void);

/* Prints one line, unless the same one was printed lately. A program that fails
 * all the time causes at most NOTICES_MAX lines in ten seconds. */
#define NOTICES_MAX 16u
void notices_print(const char *text);

/* Returns true if a process has just ended to be restarted
 * (shim/syscall/syscall_db_restart.h). */
bool notices_has_restart(void);

#endif
