/* Notices if a service has been edited in a way that its drop-in hides. A child
 * process examines the services after each reload of systemd. */
#ifndef HOSTING_COMPANION_EDIT_WATCH_H
#define HOSTING_COMPANION_EDIT_WATCH_H

#include <sys/types.h>
#include <time.h>

#include "hosting/companion/application.h"

/* A zeroed one is valid. */
struct edit_watch {
    const char *edited;     /* This is the name of such a service, or NULL. */
    pid_t child;            /* It may be 0. */
    struct timespec loaded; /* The last child saw the units of this time. */
};

/* Does not block. Call it every few seconds, and after SIGCHLD. */
void edit_watch_step(struct edit_watch *w, const struct application *a);

#endif
