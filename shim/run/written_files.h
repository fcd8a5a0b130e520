/* Records the files that a program writes, for `marmot doctor -run` and for
 * vfs/client/guest_stored.h. */
#ifndef SHIM_RUN_WRITTEN_FILES_H
#define SHIM_RUN_WRITTEN_FILES_H

#include <stdint.h>
#include <sys/types.h>

/* Thread `tid` opens a file for writing, or renames one. The name is at the
 * address `name_at`, and is relative to its descriptor `directory`. */
void written_files_note(pid_t tid, int directory, uint64_t name_at);

#endif
