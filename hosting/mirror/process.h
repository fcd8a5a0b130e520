/* The process that mirrors the directories of one `marmot run -singleton`.
 *
 * It is separate from the supervisor, which must never wait for a disk or a
 * commit, and which has no SQLite. */
#ifndef HOSTING_MIRROR_PROCESS_H
#define HOSTING_MIRROR_PROCESS_H

#include <stddef.h>

struct sqlite3;

/* Registers the VFS "marmot", as library_load_vfs() does. */
typedef bool mirror_load_cb(struct sqlite3 **loader, char *why, size_t size);

/* Returns true if a supervisor has started this process as its mirror. */
bool mirror_is_process(int argc, char **argv);

/* Runs until the supervisor closes the socket. Returns the exit status. */
int mirror_process_run(int argc, char **argv, mirror_load_cb *load);

#endif
