/* The commands of setup.h, after their flags have been read. */
#ifndef CLI_SETUP_COMMANDS_H
#define CLI_SETUP_COMMANDS_H

#include <stdbool.h>

#include "mirror/options.h"

/* A text is NULL if its flag is not given. */
struct setup_call {
    const char *user, *archive, *archive_keys, *advertise, *keep, *forward;
    bool singleton, add, yes;
    struct mirror_flags files;
    int argc; /* These are the words that are not flags. */
    char **argv;
};

/* Each returns false after a message. */
bool setup_init(const struct setup_call *c);
bool setup_join(const struct setup_call *c);
bool setup_token(const struct setup_call *c);
bool setup_connect(const struct setup_call *c);
bool setup_disconnect(const struct setup_call *c);
bool setup_upgrade(const struct setup_call *c);
bool setup_uninstall(const struct setup_call *c);

#endif
