/* The checks of an inspection (hosting/companion/inspection.h), which are those
 * of marmot connect. They run as root in a child of the companion, so nothing
 * is freed. A check that returns false has called system_fail().
 *
 * The findings reach the health port and every user's status. A message must
 * therefore never quote another program's output, or a value from a file that
 * may be private, such as .env. What the checks and their programs print to
 * stderr goes only to the companion's journal, when it explains a new problem.
 *
 *   inspector.c             the units and their programs
 *   inspector_containers.c  images and running containers
 *   inspector_drill.c       the test commit, local state and log lines */
#ifndef CLI_HOSTING_COMPANION_INSPECTOR_H
#define CLI_HOSTING_COMPANION_INSPECTOR_H

#include "cli/hosting/units/service.h"
#include "hosting/companion/inspection.h"

struct inspector {
    const struct inspection_order *order;
    const struct application *application;
    struct findings *out;
    const struct unit *units; /* They are in the order of the application's. */
    json_t *memo;             /* This is out->memo. */
    uint32_t version;         /* The sum of the digests of all parts. */
    bool is_incomplete;       /* A part is missing from `version`. */
};

/* Selects the node that the application's description at `path` belongs to. */
void inspector_select_node(const char *path);

inspector_fn inspector_run;

/* Records the last failure as a problem of the unit at `index`. */
void inspector_blame(struct inspector *i, unsigned index);
/* Records the last failure as a problem that leaves the host fit. */
void inspector_warn(struct inspector *i);
/* Records the last failure as the reason why the inspection cannot tell. */
void inspector_doubt(struct inspector *i);

/* Returns what the inspection has written to stderr so far. It is private. */
const char *inspector_errors(void);

/* Returns a number that changes whenever a file that matches `pattern` does, or
 * 0 if none matches. */
uint32_t inspector_stamp(const char *pattern);

bool inspector_is_container(const struct unit *u);
void inspector_check_containers(struct inspector *i);

void inspector_drill(struct inspector *i);

#endif
