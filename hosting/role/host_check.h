/* What a singleton's supervisor can check and its node cannot, because the
 * program has its own user, mounts and PATH. */
#ifndef HOSTING_ROLE_HOST_CHECK_H
#define HOSTING_ROLE_HOST_CHECK_H

#include <sys/stat.h>

#include "shim/run/caller.h"

/* A zeroed one is valid. */
struct host_check {
    /* The program has opened the database as this user, after a wrapper such as
     * gosu has given up root. The user is remembered when the program stops. */
    struct caller user;
    bool knows_user;
    uint64_t search_at_us;
};

/* A zeroed one is valid. */
struct host_program {
    struct stat file; /* This file of the program was examined last. */
    char problem[320];
};

/* Returns 0 if the program could write the database at the absolute `path`, and
 * otherwise an errno. `instance` is the child that runs the program, or 0. */
int host_check_database(struct host_check *h, const char *path, pid_t instance);
void host_check_close(struct host_check *h);

/* Returns false, with the reason in h->problem, if execvp() would not
 * find `program` or this kernel cannot replicate it. */
bool host_check_program(struct host_program *h, const char *program);

#endif
