/* Keeps a command of `marmot exec` from changing mirrored files on a standby.
 * The mirror would undo the change, while the command's rows would stay. */
#ifndef SHIM_RUN_STANDBY_FILES_H
#define SHIM_RUN_STANDBY_FILES_H

#include <stdint.h>
#include <sys/types.h>

/* Returns true if STANDBY_FILES_VARIABLE is set. The filter must then stop all
 * calls that write. */
bool standby_files_are_guarded(void);

/* Thread `tid` opens a file with `flags`, or renames or deletes it if they are
 * 0. The name is at the address `name_at`, and is relative to its descriptor
 * `directory`. Returns true, and prints why, if the call must fail. */
bool standby_files_refuse(pid_t tid, int directory, uint64_t name_at,
                          int flags);

#endif
