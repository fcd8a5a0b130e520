/* `marmot run` on a kernel that cannot stop system calls (base/interception.h).
 *
 * The processes are those of run.h, but the supervisor answers no calls, and
 * only the preloaded library replicates. A program that would need the filter
 * is refused: here if it is the command, and by the library if the command
 * starts it (shim/preload/exec.c). The supervisor prints the library's messages
 * (vfs/client/guest_unfiltered.h). */
#ifndef SHIM_RUN_UNFILTERED_H
#define SHIM_RUN_UNFILTERED_H

/* Returns true if programs run without the filter on this host. */
bool unfiltered_is_required(void);

/* Returns why the program in this file cannot run without the filter, or NULL.
 * interception_remedy() applies. */
const char *unfiltered_obstacle(const char *path);

/* Returns false, and prints why, if `command` cannot run without the filter. */
bool unfiltered_admits(const char *command);

/* Opens the socket for the library's messages, and names it in the environment.
 * Returns the descriptor, or -errno. */
int unfiltered_open(void);

/* Prints and acknowledges the messages that have arrived. */
void unfiltered_print_messages(int fd);

#endif
