/* Runs systemctl on an application's units, one step at a time and without
 * blocking. */
#ifndef HOSTING_COMPANION_SYSTEMCTL_H
#define HOSTING_COMPANION_SYSTEMCTL_H

#include <sys/types.h>

#include "base/buf.h"
#include "hosting/companion/application.h"

/* Pending steps run in this order. */
enum systemctl_step {
    STEP_KILL,
    STEP_STOP,
    STEP_RESET,
    STEP_START,
    STEP_STOP_OTHERS, /* These three concern the units on all hosts. */
    STEP_RESET_OTHERS,
    STEP_START_OTHERS,
    STEP_SHOW, /* This one follows every other step, for all units. */
    STEPS
};

struct systemctl {
    const struct application *application;
    unsigned pending; /* It has a bit for each step. */
    enum systemctl_step step;
    pid_t pid;  /* This process runs `step`; or 0. */
    int output; /* This is the pipe from that process, or -1. */
    struct buf text;
};

/* Keeps `a`. */
void systemctl_init(struct systemctl *s, const struct application *a);
void systemctl_close(struct systemctl *s);

void systemctl_add(struct systemctl *s, enum systemctl_step step);
/* Drops a step unless it has begun. */
void systemctl_cancel(struct systemctl *s, enum systemctl_step step);
/* Abandons the running step, which is repeated later unless it is cancelled. */
void systemctl_interrupt(struct systemctl *s);
bool systemctl_is_idle(const struct systemctl *s);

/* Continues the steps. Call it after adding one, and when s->output is
 * readable. Returns the output of STEP_SHOW once that has ended with no step
 * pending, and otherwise NULL. The text is valid until the next call, and "" on
 * failure. */
char *systemctl_continue(struct systemctl *s);

#endif
