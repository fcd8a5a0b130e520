/* The checks of an inspection (hosting/companion/inspection.h), which are those
 * of marmot connect. They run as root in a child of the companion, so nothing
 * is freed. A check that returns false has called system_fail().
 *
 * The findings reach every user's status. A message must
 * therefore never quote another program's output, or a value from a file that
 * may be private, such as .env. What the checks and their programs print to
 * stderr goes only to the companion's journal, when it explains a new problem.
 *
 *   inspector.c             the units and their programs
 *   inspector_containers.c  images and running containers
 *   inspector_docker.c      what a project needs, and its other containers
 *   inspector_running.c     the questions about the running application
 *   inspector_processes.c   the library and the label of each process
 *   inspector_services.c    reads the services for the next two
 *   inspector_files.c       the files that other hosts do not get
 *   inspector_drill.c       the test commit and log lines */
#ifndef CLI_HOSTING_COMPANION_INSPECTOR_H
#define CLI_HOSTING_COMPANION_INSPECTOR_H

#include "cli/hosting/units/service.h"
#include "hosting/companion/inspection.h"

/* A service or a Compose container that runs now, and should have Marmot. */
struct running_part {
    unsigned unit;      /* The index of its unit, or of its project's. */
    const char *name;   /* The unit's name, or the Compose service. */
    const char *cgroup; /* This is for processes_in_cgroup(). */
    struct running_part *next;
};

struct inspector {
    const struct inspection_order *order;
    const struct application *application;
    struct findings *out;
    const struct unit *units; /* They are in the order of the application's. */
    json_t *memo;             /* This is out->memo. */
    uint32_t version;         /* The sum of the digests of all parts. */
    bool is_incomplete;       /* A part is missing from `version`. */
    struct running_part *parts;
};

/* Selects the node that the application's description at `path` belongs to. */
void inspector_select_node(const char *path);

inspector_fn inspector_run;

/* Records the last failure as a problem of the unit at `index`. */
void inspector_blame(struct inspector *i, unsigned index);
/* Records the last failure as a problem that leaves the host fit. */
void inspector_warn(struct inspector *i);
/* The same for the answer "no" to a question about the running application. */
void inspector_refute(struct inspector *i);
/* Records the last failure as the use of a substitute (substitute.h). */
void inspector_disqualify(struct inspector *i);
/* Records the last failure as the reason why the inspection cannot tell. */
void inspector_doubt(struct inspector *i);

/* Returns what the inspection has written to stderr so far. It is private. */
const char *inspector_errors(void);

/* Returns a number that changes whenever a file that matches `pattern` does, or
 * 0 if none matches. */
uint32_t inspector_stamp(const char *pattern);

bool inspector_is_container(const struct unit *u);
void inspector_check_containers(struct inspector *i);

/* Returns the HTTP status, or 0 without an answer. Unless `out` is NULL, it
 * receives the body, which the caller frees. */
long inspector_ask_docker(const char *method, const char *path, char **out);
/* Records that Docker does not answer. */
void inspector_doubt_docker(struct inspector *i);

/* Returns an array of what a start of the project needs besides its images. */
json_t *inspector_list_needs(const struct compose *p);
void inspector_check_need(struct inspector *i, const json_t *need,
                          unsigned unit);

/* Checks that a container without a unit of its own stays up. */
void inspector_check_staying(struct inspector *i, const char *id);

/* Borrows the texts. */
void inspector_add_part(struct inspector *i, unsigned unit, const char *name,
                        const char *cgroup);
/* Call this after inspector_check_containers(). */
void inspector_ask_running(struct inspector *i);

/* `s` is no container, and its unit is one of i->units. */
bool inspector_check_processes(const struct inspector *i,
                               const struct service *s);

/* Returns the services that can be read. With containers, that is slow. */
const struct service *inspector_read_services(const struct inspector *i,
                                              unsigned *count);

void inspector_check_files(struct inspector *i);
void inspector_drill(struct inspector *i);

#endif
