/* A service that runs in a container of Docker Compose or Quadlet. A function
 * that returns false has printed the reason.
 *
 * marmot-run takes the place of the engine's init program. The engine puts that
 * before the entrypoint and the command at each start, so Marmot records
 * nothing about them, and a new image needs no new connection.
 *
 * Marmot reads neither YAML nor Quadlet's files. It runs *one-off containers*,
 * which have the service's settings but another command and no ports, and asks
 * the engine about them. */
#ifndef CLI_HOSTING_UNITS_CONTAINER_H
#define CLI_HOSTING_UNITS_CONTAINER_H

#include <jansson.h>

#include "cli/hosting/host/install.h"
#include "hosting/systemd/strings.h"
#include "hosting/systemd/unit.h"

#define CONTAINER_INIT INSTALL_PREFIX "/bin/marmot-run"
/* An engine kills a container this long after SIGTERM, by default. */
#define CONTAINER_STOP_TIMEOUT_S 10u

struct compose;

struct container {
    const char *unit; /* It is NULL for a service that was not named. */
    const struct unit *properties; /* They were read before any change. */
    struct strings engine;         /* These words run docker or podman. */

    const struct compose *project; /* It is NULL for Quadlet. */
    const char *service;           /* This is its name in the project. */
    struct strings one_off_flags;  /* Its one-off containers also get these. */

    /* container_inspect() fills the remaining fields. */
    json_t *mounts;           /* These are in the form of docker inspect. */
    struct strings volumes;   /* Marmot adds these, as SOURCE:TARGET:ro. */
    struct strings variables; /* Marmot adds these, as NAME=VALUE. */
    unsigned stop_timeout_s;

    struct container *next;
};

/* Sets *out to the container that the service `unit` runs, or to NULL. Refuses
 * a unit that starts a container in another way. If *project is NULL, it can
 * receive the Compose project of the unit. */
bool container_find(const struct unit *unit, struct compose **project,
                    struct container **out);

/* Returns a sentence for an unknown unit that may be a container, or "". */
const char *container_advice(void);

/* Runs Marmot in a one-off container without the settings of marmot connect.
 * The engine then fetches the image and creates the volumes, if it lacks them.
 */
bool container_inspect(struct container *c);

/* Fills c->volumes and c->variables. `config` is the "Config" of docker
 * inspect, or NULL for a Compose service that was not inspected. */
void container_add_settings(struct container *c, const json_t *config);

/* Returns the value of a variable in such a `config`, or NULL. */
const char *container_variable(const json_t *config, const char *name);

/* Returns the assignment of LD_PRELOAD for a container that has the value `own`
 * without Marmot, which may be NULL. Returns NULL after a message. With it, the
 * tools that docker exec starts get the library too. */
const char *container_preload(const char *own);

/* Runs `argv` in a one-off container of the connected service. Prints no reason
 * of its own. */
bool container_run(const struct container *c, const char *const argv[]);

/* The same as `uid`, with this process's input. Returns only after an error. */
bool container_exec(const struct container *c, uid_t uid, char *const argv[]);

/* Returns the engine's JSON answer to `words`, or NULL. */
json_t *container_ask(const struct container *c, const char *const words[]);

#endif
