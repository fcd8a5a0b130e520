/* The record that a unit is connected to a database or a directory. It is a
 * drop-in of the node's unit, which also lets the node write there. */
#ifndef CLI_SETUP_CONNECTION_H
#define CLI_SETUP_CONNECTION_H

#include <limits.h>
#include <stdbool.h>

#include "base/limits.h"
#include "cli/setup/unit.h"

struct connection {
    struct unit unit;
    char path[PATH_MAX];        /* The application uses this path. */
    char name[DB_NAME_MAX + 1]; /* It is "" if the path is a directory. */
    bool singleton;
    unsigned number; /* It distinguishes the records of one unit. */
};

static inline bool connection_is_directory(const struct connection *c)
{
    return c->name[0] == '\0';
}

/* Writes the path itself, or the directory of the database. */
void connection_directory(const struct connection *c, char out[PATH_MAX]);

bool connection_write(const struct connection *c);
bool connection_remove(const struct connection *c);

/* Returns the records of `unit`, or of all units if it is NULL, and their
 * number. Directories come first. The caller frees the records. */
struct connection *connection_list(const struct unit *unit, unsigned *count);

/* Finds another unit with the same path, preferably a singleton. */
bool connection_find_sibling(const struct connection *c,
                             struct connection *out);

/* Returns true if the configuration makes the node host c->path. */
bool connection_is_in(const struct connection *c, const char *settings);

/* Returns true if the node hosts c->path whether or not a unit is connected. */
bool connection_is_below_top(const struct connection *c, const char *settings);

/* These return the changed configuration, which the caller frees. */
char *connection_add_to(const struct connection *c, const char *settings);
char *connection_remove_from(const struct connection *c, const char *settings);

#endif
