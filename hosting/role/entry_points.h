/* The functions that the preload library exports to run a singleton. */
#ifndef HOSTING_ROLE_ENTRY_POINTS_H
#define HOSTING_ROLE_ENTRY_POINTS_H

#include "hosting/contract/singleton_options.h"

/* Like marmot_preload_run(), but runs the program only while this host has the
 * singleton role (singleton.c). A companion passes NULL for `argv`. */
__attribute__((visibility("default"))) int marmot_preload_supervise(
    const struct singleton_options *options, char *const argv[]);

#endif
