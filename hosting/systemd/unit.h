/* Asks systemd about a unit, and gives it commands. A unit is named with its
 * suffix. Results last until the command exits (strings.h). */
#ifndef HOSTING_SYSTEMD_UNIT_H
#define HOSTING_SYSTEMD_UNIT_H

#include "hosting/systemd/properties.h"
#include "hosting/systemd/strings.h"

#define UNIT_DIRECTORY "/etc/systemd/system"
/* Drop-ins apply in the order of their names, and Marmot's must be last. */
#define UNIT_DROP_IN_FORMAT UNIT_DIRECTORY "/%s.d/zz-marmot.conf"

/* `suffix` begins with a dot. */
bool unit_is(const char *unit, const char *suffix);

/* Returns `word`, with ".service" unless it names a service, timer, socket or
 * path.
 */
const char *unit_with_suffix(const char *word);
const char *unit_stem(const char *unit);

/* Returns the name of the mount unit for the mount point `path`. */
const char *unit_of_mount(const char *path);

/* Returns the mount unit of the file system that has `path` now, or NULL for
 * the root file system. */
const char *unit_mounting(const char *path);

/* Returns the unit's present properties, also if no file defines the unit.
 * Returns NULL after a message if systemd has not answered. */
const struct unit *unit_read(const char *name)
    __attribute__((warn_unused_result));

/* The same with one query for several units, of which there is at least one.
 * Returns an array in their order. */
const struct unit *unit_read_all(const struct strings *names)
    __attribute__((warn_unused_result));

/* Returns a property of systemd itself, or NULL after a message. */
const char *unit_manager_property(const char *name);

/* Returns the words of a property that is a list. */
struct strings unit_words(const char *value);

/* A unit that is starting, or waiting for its restart, counts as active. */
bool unit_is_active(const struct unit *u);
bool unit_is_enabled(const struct unit *u);

/* Adds those of the `units` that pass `test` to *out. Prints the reason for
 * false. */
bool unit_select(const struct strings *units,
                 bool (*test)(const struct unit *u), struct strings *out);

/* Returns the assignments of a service's own files, as drop_in_collect() does,
 * or NULL after a message. */
const char *unit_lines(const struct unit *service);

/* Runs systemctl for the units, if there are any. `words` are the command and
 * its options. Prints the reason for false. */
bool unit_command(const char *words, const struct strings *units);

/* Forgets the failures of the units, which count towards their start limits. */
void unit_reset_failed(const struct strings *units);

#endif
