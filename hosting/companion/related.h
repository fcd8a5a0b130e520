/* Starts the units that follow an application's units.
 *
 * When a unit stops, systemd also stops the units that require it, bind to it
 * or are part of it, but it does not start them again. After each start, the
 * companion therefore searches these *related* units, one level for each query,
 * and starts those that a boot would start. Triggers of the started units count
 * as related too. */
#ifndef HOSTING_COMPANION_RELATED_H
#define HOSTING_COMPANION_RELATED_H

#include "hosting/companion/application.h"
#include "hosting/companion/systemctl.h"

/* Adds a unit that is being started to the search. `seen` has the units that
 * the search has reached; clear it before a new search. */
void related_search(struct word_set *seen, struct systemctl *s,
                    const char *unit);

/* Takes the output of STEP_SHOW_STARTED or STEP_SHOW_RELATED, and changes it.
 */
void related_take(struct word_set *seen, struct systemctl *s,
                  const struct application *a, char *text);

#endif
