/* Temporary database files of a command, and the signals that interrupt it.
 *
 * By default SIGINT, SIGTERM and SIGHUP remove the files and end the process. A
 * command defers them while it changes the cluster, to report the result. */
#ifndef CLI_SCRATCH_H
#define CLI_SCRATCH_H

#include <limits.h>

/* Creates a private, empty file in the directory of `beside`, under a name that
 * nodes ignore. Returns its descriptor, or -errno and an empty `path`. `path`
 * is kept until scratch_remove(). At most four files exist at a time. */
int scratch_create(const char *beside, char path[PATH_MAX]);

/* Removes the file and its sidecars, and empties `path`, which may be empty. */
void scratch_remove(char path[PATH_MAX]);

/* Begins or ends a period in which the first signal is only recorded. */
void interrupt_defer(bool defer);
bool interrupt_is_pending(void);
/* Ends the process with the recorded signal, if there is one. */
void interrupt_deliver(void);

#endif
