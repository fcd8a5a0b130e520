/* The files that marmot connect writes and removes for a plan. A
 * function that returns false has printed the reason. */
#ifndef CLI_HOSTING_EDITS_H
#define CLI_HOSTING_EDITS_H

#include "cli/hosting/plan.h"

struct edit {
    const char *path;
    const char *text, *former; /* NULL stands for no file. */
};

struct edits {
    struct edit *all;
    unsigned count;
    struct strings enabled, disabled; /* These units change at boot. */
};

/* Composes the files, and reads what they replace. */
bool edits_init(struct edits *e, const struct plan *p);

/* Returns true if the application must restart for the edits to take effect. */
bool edits_change_units(const struct edits *e);

bool edits_apply(const struct edits *e);
bool edits_revert(const struct edits *e);

/* Removes a file of an application, and its directory if that is now empty. */
bool edits_remove(const char *path);

#endif
