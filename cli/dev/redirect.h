/* Keeps the programs of marmot dev away from the user's own database.
 *
 * A program may ignore {db} and open the path in its own settings. It therefore
 * runs in a mount namespace in which that path is a symbolic link to its host's
 * copy. SQLite resolves the link, and the kernel refuses to delete or replace
 * it. A directory of databases is covered by the host's whole {dir}. Where the
 * system allows no such namespace, MARMOT_REQUIRE=1 makes the library refuse
 * the user's database instead. */
#ifndef CLI_DEV_REDIRECT_H
#define CLI_DEV_REDIRECT_H

#include "cli/dev/hosts.h"

/* Sets all->redirected if the system allows the redirection of all->source.
 * Returns false after a message if nothing would protect that file. */
bool redirect_prepare(struct hosts *all);

/* Makes all->redirected lead to the host's copy, for the calling process and
 * its descendants. The process must have one thread. Returns 0 or -errno. */
int redirect_enter(const struct hosts *all, const struct host *h);

#endif
