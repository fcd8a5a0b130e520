/* An application's systemd service. A function that returns bool prints the
 * reason for false. */
#ifndef CLI_SETUP_UNIT_H
#define CLI_SETUP_UNIT_H

#include <limits.h>
#include <stdbool.h>

#include "cli/setup/system.h"

#define UNIT_NAME_BYTES 200

struct unit {
    char name[UNIT_NAME_BYTES]; /* It ends in ".service". */
    /* Drop-ins apply in the order of their names, and these must be last. */
    char drop_in[PATH_MAX], proof_drop_in[PATH_MAX];
};

/* `word` may lack ".service". The unit need not exist. */
bool unit_init(struct unit *u, const char *word);

/* Returns the value of a property, which the caller frees. */
char *unit_property(const struct unit *u, const char *name)
    __attribute__((returns_nonnull));
bool unit_property_is(const struct unit *u, const char *name,
                      const char *value);

/* Checks that the service exists and can be connected, and finds its user. */
bool unit_check(const struct unit *u, bool singleton, struct account *user);

/* Returns the unit's own assignments, as drop_in_collect() does. */
char *unit_lines(const struct unit *u);

/* Returns true if LD_PRELOAD alone is known to replicate the service. */
bool unit_needs_only_library(const struct unit *u, const struct account *user);

/* These include the sockets, paths and timers that start the service. */
bool unit_stop(const struct unit *u);
bool unit_start(const struct unit *u);

/* Keeps the service and its triggers from starting at the next boot. */
bool unit_disable(const struct unit *u);

/* Checks that the service keeps running, and with `has_library`, that its main
 * process has loaded the library. */
bool unit_stays_up(const struct unit *u, bool has_library);

/* Removes the drop-ins of marmot connect. */
bool unit_remove_drop_ins(const struct unit *u);

#endif
