/* Asks systemd about a unit, and gives it commands. A unit is named with its
 * suffix. Results last until the command exits (list.h). */
#ifndef HOSTING_SYSTEMD_UNIT_H
#define HOSTING_SYSTEMD_UNIT_H

#include <stdbool.h>

#include "hosting/systemd/list.h"

#define UNIT_DIRECTORY "/etc/systemd/system"
/* Drop-ins apply in the order of their names, and Marmot's must be last. */
#define UNIT_DROP_IN_FORMAT UNIT_DIRECTORY "/%s.d/zz-marmot.conf"

/* `suffix` begins with a dot. */
bool unit_is(const char *unit, const char *suffix);

/* Returns `word`, with ".service" unless it names a service, timer or socket.
 */
const char *unit_with_suffix(const char *word);
const char *unit_stem(const char *unit);

const char *unit_property(const char *unit, const char *name)
    __attribute__((returns_nonnull));
bool unit_property_is(const char *unit, const char *name, const char *value);

/* Returns the words of the properties in `names`, which commas separate. */
struct list unit_words(const char *unit, const char *names);

/* A unit that is starting, or waiting for its restart, counts as active. */
bool unit_is_active(const char *unit);
bool unit_is_enabled(const char *unit);

/* Returns the assignments of a service's own files, as drop_in_collect() does.
 */
const char *unit_lines(const char *service);

/* Returns true if the service has been edited in a way that its drop-in hides
 * or does not cover. It runs systemctl, and keeps no memory. */
bool unit_is_outdated(const char *service);

/* Runs systemctl for the units, if there are any. `words` are the command and
 * its options. Prints the reason for false. */
bool unit_command(const char *words, const struct list *units);

/* Forgets the failures of the units, which count towards their start limits. */
void unit_reset_failed(const struct list *units);

#endif
