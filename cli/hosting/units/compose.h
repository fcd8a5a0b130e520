/* The part of container.h for Docker Compose: a project's files, and the
 * questions to Docker. project.h decides what happens to each service.
 *
 * Marmot's settings are in an override file, which a plain docker compose reads
 * too. If the project has an override file already, or lists its files in .env,
 * Marmot's file gets another name, and a line in .env lists all files. */
#ifndef CLI_HOSTING_UNITS_COMPOSE_H
#define CLI_HOSTING_UNITS_COMPOSE_H

#include <time.h>

#include "cli/hosting/units/compose_trust.h"
#include "cli/hosting/units/container.h"

#define COMPOSE_UNIT_PREFIX "marmot-compose-"
/* This directory of /run has the lock of each group in a subdirectory. */
#define COMPOSE_RUNTIME "marmot.compose"
#define COMPOSE_LABEL "com.docker.compose."

struct compose {
    const char *directory, *name;
    struct strings engine; /* These words run docker as the units do. */
    struct strings files; /* These are the user's, relative to the directory. */
    const char *own;   /* This is Marmot's file, relative to the directory. */
    const char *env;   /* This is the next content of .env; or NULL. */
    const char *store; /* Docker keeps its volumes below this directory. */
    json_t *config;    /* Compose has resolved it from the user's files. */
    struct strings services; /* These are the enabled services of `config`. */
    struct compose_trust trust;
};

/* Reads the project in `directory`, and changes nothing. Fails if the user of
 * the selected node controls one of its files (compose_trust.h). */
bool compose_open(const char *directory, struct compose **out);

/* The two steps of that for a caller that knows the files. It calls
 * compose_trust_init() between them. */
void compose_init(struct compose *p, const char *directory);
bool compose_read_config(struct compose *p);

/* Returns the absolute path of one of the project's files. */
const char *compose_path(const struct compose *p, const char *file);

/* Returns the content of a .env without Marmot's lines. */
const char *compose_env_without_own(const char *text);

/* Returns the command for docker with `words`, which spaces separate. */
struct strings compose_docker(const struct compose *p, const char *words);

/* Runs docker compose with `words`, and with Marmot's file if `is_connected`.
 */
bool compose_command(const struct compose *p, bool is_connected,
                     const char *words);

/* Returns docker inspect's array for the project's containers, without one-off
 * containers, or NULL if Docker does not answer. */
json_t *compose_containers(const struct compose *p);

/* These read an element of that array. `name` follows COMPOSE_LABEL. */
const char *compose_label(const json_t *container, const char *name);
const char *compose_state(const json_t *container, const char *key);
int compose_exit_code(const json_t *container);
bool compose_has_ended(const json_t *container);
bool compose_has_failed(const json_t *container);
/* `key` is "Created", "StartedAt" or "FinishedAt". */
time_t compose_age_s(const json_t *container, const char *key);

/* Returns the value of `key` in the configuration of `service`, or NULL. */
json_t *compose_setting(const struct compose *p, const char *service,
                        const char *key);

/* Returns true if another service waits until `service` has completed. */
bool compose_is_job(const struct compose *p, const char *service);

/* Returns the unit for the project's `service`. */
const char *compose_unit(const struct compose *p, const char *service);
bool compose_is_unit(const char *unit);

/* Completes `c`, which has its unit. See container_find() for `project`. */
bool compose_find(struct container *c, struct compose **project);

/* Returns the id of the service's container, or NULL. */
const char *compose_container_id(const struct container *c);

/* Fails if the service's container was created with other files than Marmot
 * would use. */
bool compose_check_existing(const struct container *c);

/* Returns the words up to the command of a one-off container. `level` is the
 * security option for its SELinux level, or NULL. */
struct strings compose_one_off(const struct container *c, bool is_connected,
                               const char *level, const struct strings *flags);

#endif
