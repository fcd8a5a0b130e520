/* Stops units for a command, and starts again those that were active.
 *
 * Stopping a unit also stops the units that depend on it, and starting it does
 * not bring them back. A file in /run therefore lists all active units that are
 * affected before the first one stops. A repetition of a killed command finds
 * that list, and adds to it. A function that returns false has printed why. */
#ifndef CLI_HOSTING_UNITS_INTERRUPTION_H
#define CLI_HOSTING_UNITS_INTERRUPTION_H

#include "hosting/systemd/strings.h"

struct interruption {
    const char *path;
    struct strings active;
};

/* Reads what an earlier command has left for the application `name`. */
void interruption_init(struct interruption *i, const char *name);

/* Notes the active units among `units`, their triggers and their dependents. */
bool interruption_note(struct interruption *i, const struct strings *units);

/* Makes a repetition leave `units` stopped. i->active keeps them for an undo.
 */
bool interruption_exempt(const struct interruption *i,
                         const struct strings *units);

/* Stops the units, and the sockets, timers and paths that start them. */
bool interruption_stop(const struct strings *units);

/* Starts the noted units but `exempt`, and removes the file. */
bool interruption_end(const struct interruption *i,
                      const struct strings *exempt);

#endif
