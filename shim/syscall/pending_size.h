/* What stat() must report for a database that has commits in its WAL.
 *
 * Opening a database for a copy checkpoints it. Many archivers and web servers
 * ask for the size first, and then copy that many bytes. They need the size
 * that the file will have after the open. */
#ifndef SHIM_SYSCALL_PENDING_SIZE_H
#define SHIM_SYSCALL_PENDING_SIZE_H

#include <sys/stat.h>

/* `st` describes the file `name` below `directory`. If a running node hosts the
 * file, this updates st_size and st_mtim. It never waits for the node, takes no
 * lock, and keeps errno. */
void pending_size_apply(int directory, const char *name, struct stat *st);

#endif
