/* Root runs what a Compose project's files say, so the application's user must
 * control none of them. Every reading of the project checks that, and a
 * function that returns false has printed the reason.
 *
 * Only Compose knows which files it reads: include, extends and env_file nest,
 * and their paths can have variables. Marmot therefore traces docker compose
 * config (hosting/systemd/file_trace.h). The user must be unable to change a
 * file that Compose opens, and to create or replace one that it looks for.
 * Compose uses a few more files only when it starts a service, and the
 * configuration names those.
 *
 * If all paths pass, the user cannot change the next reading either. */
#ifndef CLI_HOSTING_UNITS_COMPOSE_TRUST_H
#define CLI_HOSTING_UNITS_COMPOSE_TRUST_H

#include <jansson.h>

#include "hosting/systemd/system.h"

struct compose_trust {
    bool is_known; /* Otherwise all checks fail. */
    /* The user is root or may use Docker, and so has nothing to gain. */
    bool is_privileged;
    struct account user;
};

/* Takes the user of the selected node. */
bool compose_trust_init(struct compose_trust *t);

/* Fails if the user can change the file or directory at `path`. */
bool compose_trust_check(const struct compose_trust *t, const char *path);

/* Runs docker compose config with `argv`, and fails if the user controls one of
 * its files. Otherwise *out is its answer, or NULL if Compose has failed. */
bool compose_trust_read(const struct compose_trust *t, const char *const argv[],
                        json_t **out);

#endif
