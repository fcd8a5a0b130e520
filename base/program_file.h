/* Finds the file that a command executes, and decides whether the preloaded
 * library alone can serve it. The functions allocate no memory, so they may be
 * called between vfork() and exec. */
#ifndef BASE_PROGRAM_FILE_H
#define BASE_PROGRAM_FILE_H

#include <limits.h>

/* Searches PATH as execvp() does. Returns false if there is no such program. */
bool program_file_find(const char *command, char out[PATH_MAX]);

/* Returns why only the system call filter of `marmot run` could replicate the
 * program, as in "is statically linked". `preload` is the value of LD_PRELOAD.
 * A script is judged by its interpreter.
 *
 * Returns NULL unless the file shows such a reason. A static program without
 * SQLite has none, so that launchers such as gosu and tini can run. */
const char *program_file_needs_filter(const char *path, const char *preload);

/* Returns true if the program could start others without the library seeing it.
 * The warning takes its path. */
bool program_file_hides_children(const char *path);
#define PROGRAM_FILE_WARNING                                             \
    "warning: the programs that %.500s starts are not checked. On this " \
    "kernel, static and pure Go programs cannot write to replicated databases"

#endif
