/* The applications of this host in /health, /status and /metrics. */
#ifndef PANE_APPLICATION_H
#define PANE_APPLICATION_H

#include <jansson.h>

#include "base/addresses.h"
#include "base/application_files.h"
#include "base/buf.h"
#include "pane/pane.h"

/* An application on one host. */
struct pane_application_host {
    uint64_t node;
    char label[NODE_LABEL_BYTES];
    enum application_state state;
    bool serves;      /* It takes requests there, and not through -forward. */
    bool is_optional; /* It is a witness or a replica. */
    /* These texts are "" if there is nothing to say. */
    const char *problem, *unfit, *local_files;

    /* The remaining fields are valid only if `is_observed` is set. See struct
     * application_observations. */
    bool is_observed;
    bool confirmed, uses_database;
    bool is_outdated; /* Its version has not followed the active host's. */
    bool needs_role;  /* Some of its units run on one host only. */
    uint32_t version, worked_version;
    uint64_t worked_s;
    uint64_t drill_token;
    bool drill_failed;
    const char *drill_log;
};

/* Of the applications that share a node, those with the highest rank decide
 * whether the host serves. */
enum application_rank {
    APPLICATION_JOB,     /* No unit of it runs permanently. */
    APPLICATION_SERVICE, /* It may be a server or a worker. */
    APPLICATION_SERVER   /* It has -check or -forward. */
};

struct pane_application {
    const char *name;
    /* This database has its role. It is NULL if no companion reports. */
    const char *database;
    bool takes_requests;
    enum application_rank rank;
    /* Only other hosts have it. Then `here` is not valid. */
    bool is_elsewhere;
    bool awaits_connect; /* Nothing has been connected on this host. */
    uint32_t units;      /* This is the digest of the names of its units. */
    /* The last commit on this host to a database that is neither replicated nor
     * declared local. The path may be NULL. */
    const char *local_path;
    uint64_t local_age_ms;
    struct pane_application_host here;
    unsigned n_others; /* Each other member has an entry. */
    struct pane_application_host others[NODES_MAX];
};

/* Returns the status word of /health if this host has or awaits applications
 * and none of the highest rank takes requests, and otherwise NULL. */
const char *applications_refusal(const struct pane_source *s);

/* These return the arrays `applications` and `applications_elsewhere` of
 * /status. */
json_t *applications_json(const struct pane_source *s);
json_t *applications_elsewhere_json(const struct pane_source *s);

/* Returns the hosts of the application whose role is in `database`, for the
 * drill's request `token`. They have log lines, so the route must be guarded.
 */
json_t *application_drill_json(const struct pane_source *s,
                               const char *database, uint64_t token);

void application_metrics(const struct pane_source *s, struct buf *out);

#endif
