/* The generation of a program that `marmot run -singleton` has started.
 *
 * The supervisor passes it in the environment. Every session tells it to the
 * node, which refuses the write lock once the role has a newer generation. */
#ifndef VFS_CLIENT_GUEST_SINGLETON_H
#define VFS_CLIENT_GUEST_SINGLETON_H

#include "wire/session.h"

/* The value is GENERATION:UUID, with the uuid of the database. */
#define SINGLETON_VARIABLE "MARMOT_SINGLETON"
/* This variable has the same form, and marks a helper of the supervisor. The
 * helper sets it for each run of the program, and loads the extension again. */
#define SINGLETON_HELPER_VARIABLE "MARMOT_SINGLETON_HELPER"

/* Rereads SINGLETON_VARIABLE. It is first read when the library loads. */
void guest_singleton_read(void);
/* Reads SINGLETON_HELPER_VARIABLE, which applies to later connections. */
void guest_singleton_read_helper(void);

/* Returns true if the program is a singleton. */
bool guest_singleton_is_set(void);

/* Fills *m with SESSION_GENERATION. Returns false if the program is not a
 * singleton. */
bool guest_singleton_message(struct session_message *m);

/* Defined by libmarmot-preload.so, and NULL without it. libmarmot.so is loaded
 * later, possibly after the program has cleared its environment. */
extern bool marmot_preload_generation(struct session_message *m)
    __attribute__((weak, visibility("default")));

#endif
