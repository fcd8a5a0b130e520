/* The applications of this host in /health, /status and /metrics. */
#ifndef PANE_APPLICATION_H
#define PANE_APPLICATION_H

#include <jansson.h>

#include "base/addresses.h"
#include "base/application_files.h"
#include "base/buf.h"
#include "pane/pane.h"

struct pane_application {
    const char *name;
    /* This database has its role. It is NULL if no companion reports. */
    const char *database;
    enum application_state state;
    bool takes_requests;
    /* Only other hosts have it. Then only `name` and the next fields up to
     * `units` are valid. */
    bool is_elsewhere;
    bool awaits_connect; /* Nothing has been connected on this host. */
    uint32_t units;      /* This is the digest of the names of its units. */
    unsigned n_others;   /* Each other member has an entry. */
    struct pane_application_host {
        uint64_t node;
        char label[NODE_LABEL_BYTES];
        enum application_state state;
    } others[NODES_MAX];
};

/* Returns the status word of /health if this host has or awaits applications
 * and none of them takes requests, and otherwise NULL. */
const char *applications_refusal(const struct pane_source *s);

/* These return the arrays `applications` and `applications_elsewhere` of
 * /status. */
json_t *applications_json(const struct pane_source *s);
json_t *applications_elsewhere_json(const struct pane_source *s);

void application_metrics(const struct pane_source *s, struct buf *out);

#endif
