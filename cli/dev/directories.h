/* The directories of marmot dev -files. Each host has its own, in {dir}. */
#ifndef CLI_DEV_DIRECTORIES_H
#define CLI_DEV_DIRECTORIES_H

#include "cli/dev/hosts.h"

/* Checks all->files, and copies the user's directories to every host. The flags
 * then name the copies. `source` is the user's database or directory, or NULL.
 * Returns false after a message. */
bool directories_prepare(struct hosts *all, const char *source);

#endif
