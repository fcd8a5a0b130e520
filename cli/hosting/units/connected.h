/* The applications that are connected to the selected node, and the files that
 * record them. Results last until the command exits.
 *
 * Version 1.0.0 has no descriptions. It records each path of a service in a
 * drop-in of the node's unit, and runs no companion. Such a service appears
 * here as an application with one unit. */
#ifndef CLI_HOSTING_UNITS_CONNECTED_H
#define CLI_HOSTING_UNITS_CONNECTED_H

#include "hosting/companion/application.h"
#include "hosting/systemd/strings.h"

struct connected {
    struct application description;
    struct strings units;
    struct strings paths;   /* See app_path_parse(). */
    struct strings records; /* These are the files of version 1.0.0. */
    bool is_singleton;      /* All of its units are singleton units. */
    struct connected *next;
};

/* Returns the first application, or NULL. Those of version 1.0.0 come last. */
struct connected *connected_list(void);

/* Finds an application by one of its units, or else by its name. */
const struct connected *connected_find(const struct connected *first,
                                       const char *word);

static inline bool connected_has_companion(const struct connected *c)
{
    return c->records.count == 0;
}

/* These return names for the application `name`: its companion's unit, its
 * description, and the drop-in that lets the node write its paths. */
const char *connected_companion(const char *name);
const char *connected_description(const char *name);
const char *connected_node_drop_in(const char *name);

/* Fails with a message if the application's -check would ask another member. */
bool connected_check_address(const struct application *a);

/* Returns the units, after the companion if there is one. */
struct strings connected_all_units(const struct connected *c);

/* Returns all files that belong to the application. If they are removed
 * in this order, the application is listed until the last one is gone. */
struct strings connected_files(const struct connected *c);

#endif
