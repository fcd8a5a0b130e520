/* The part of container.h for Docker Compose.
 *
 * Marmot's settings are in an override file, which a plain docker compose reads
 * too. If the project has an override file already, or lists its files in .env,
 * Marmot's file gets another name, and a line in .env lists all files.
 *
 * Each service gets a unit, which takes over from the engine's restart policy.
 * Docker runs a container outside that unit's cgroup, so a lock ties the two
 * together (hosting/contract/unit_lock.h). */
#ifndef CLI_SETUP_UNITS_COMPOSE_H
#define CLI_SETUP_UNITS_COMPOSE_H

#include "cli/setup/units/container.h"

#define COMPOSE_UNIT_PREFIX "marmot-compose-"

struct compose {
    const char *directory;
    struct list engine; /* These words run docker as the units do. */
    struct list files;  /* These are the user's, relative to the directory. */
    const char *own;    /* This is Marmot's file, relative to the directory. */
    const char *env;    /* This is the next content of .env; or NULL. */
    json_t *config;     /* Compose has resolved it from the user's files. */
};

/* Reads the project in `directory`, and changes nothing. */
bool compose_open(const char *directory, struct compose **out);

/* Returns the absolute path of one of the project's files. */
const char *compose_path(const struct compose *p, const char *file);

/* Returns the unit for the project's `service`. */
const char *compose_unit(const struct compose *p, const char *service);
bool compose_is_unit(const char *unit);

/* Completes `c`, which has its unit. See container_find() for `project`. */
bool compose_find(struct container *c, struct compose **project);

/* Returns the start of the id of the service's container, or NULL. */
const char *compose_container_id(const struct container *c);

/* Fails if the service's container was created with other files than Marmot
 * would use. Sets c->runs_alone. */
bool compose_check_existing(struct container *c);

/* Returns the words up to the command of a one-off container. */
struct list compose_one_off(const struct container *c, bool is_connected,
                            const struct list *flags);

/* Runs docker compose with `words`, which spaces separate, for the service. */
bool compose_command(const struct container *c, bool is_connected,
                     const char *words);

/* These return the service's unit, and Marmot's file for the Compose services
 * in the list that begins with `first`. */
const char *compose_unit_text(const struct container *c);
const char *compose_own_text(const struct container *first);

/* Returns the content of a .env without Marmot's lines. */
const char *compose_env_without_own(const char *text);

#endif
