/* The control pane that a command asks, and the credentials for it. */
#ifndef CLI_TARGET_H
#define CLI_TARGET_H

#include "cli/config.h"

struct call;

/* The texts that a call borrows. */
struct target {
    struct config config;
    char pane[ADDRESS_MAX];
};

/* Points the call at the node of `config_path`, unless it has -pane. If that is
 * NULL, the environment or the default node's configuration decides. Returns 0,
 * or the exit status after a message. */
int target_set(struct call *c, struct target *t, const char *config_path);

#endif
