/* Keeps singletons stopped while a command replaces a database.
 *
 * The command holds their roles, and a thread renews the leases. If the command
 * dies, the leases expire and the programs start again. */
#ifndef CLI_SINGLETON_PAUSE_H
#define CLI_SINGLETON_PAUSE_H

#include "cli/internal.h"

/* Stops the singleton of database `db`. With -all, or if `db` has no singleton,
 * all of them are stopped, because any may have it open. Does nothing during a
 * pause. Returns 0, or 1 after a message or an interrupt. */
int singleton_pause(const struct call *c, const char *db);

/* Lets the programs start again. Does nothing without a pause. */
void singleton_resume(void);

#endif
