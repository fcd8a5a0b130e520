/* Keeps singletons stopped while a command replaces a database.
 *
 * The command holds their roles, and a thread renews the leases. If the command
 * dies, the leases expire and the programs start again. */
#ifndef CLI_SINGLETON_PAUSE_H
#define CLI_SINGLETON_PAUSE_H

#include <pthread.h>
#include <stdatomic.h>

#include "cli/internal.h"

struct singleton_pause {
    struct call call;
    json_t *names; /* These roles are paused, in this order. */
    uint64_t token;
    pthread_t renewer;
    atomic_size_t held; /* The thread renews so many of `names`. */
    atomic_bool ending;
};

/* Stops the singleton of database `db`. If `db` has none, any singleton may
 * have it open, so all are stopped. Returns 0, or 1 after a message. */
int singleton_pause(const struct call *c, const char *db,
                    struct singleton_pause *p);

/* Call after singleton_pause() has succeeded. Lets the programs start again. */
void singleton_resume(struct singleton_pause *p);

#endif
