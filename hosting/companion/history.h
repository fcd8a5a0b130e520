/* The file in which a companion remembers the versions of its application, and
 * when that last worked on this host (struct application_history). */
#ifndef HOSTING_COMPANION_HISTORY_H
#define HOSTING_COMPANION_HISTORY_H

#include "wire/singleton_details.h"

/* `state` has the companion's directory STATE open. A missing or invalid file
 * is an empty history. */
void history_load(struct application_history *h, int state);
void history_save(const struct application_history *h, int state);

/* Records the installed version, unless it is 0. Returns true if it is new. */
bool history_note_version(struct application_history *h, uint32_t version,
                          uint64_t now_s);

/* Returns true if the version has changed on the active host, but not on the
 * standby. */
bool history_is_behind(const struct application_history *standby,
                       const struct application_history *active);

#endif
