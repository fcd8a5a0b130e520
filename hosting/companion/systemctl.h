/* Runs the companion's commands and queries, one step at a time and without
 * blocking. */
#ifndef HOSTING_COMPANION_SYSTEMCTL_H
#define HOSTING_COMPANION_SYSTEMCTL_H

#include <sys/types.h>

#include "base/buf.h"

/* Pending steps run in this order. */
enum systemctl_step {
    STEP_KILL,
    STEP_STOP,
    STEP_RESET,
    STEP_RESTART,
    STEP_START,
    /* The remaining steps are queries. For the first two, see related.h. */
    STEP_SHOW_STARTED,
    STEP_SHOW_RELATED,
    STEP_SHOW,
    /* This takes matches for journalctl, and prints their failures. */
    STEP_FAILURES,
    STEPS
};

#define SYSTEMCTL_WORDS_MAX 512

/* Distinct words in the order of their addition. A zeroed set is empty. */
struct word_set {
    char *items[SYSTEMCTL_WORDS_MAX];
    unsigned count;
};

/* Adds a copy of `word`. Returns false if the set has it already, or is full.
 */
bool word_set_add(struct word_set *set, const char *word);
void word_set_clear(struct word_set *set);

struct systemctl {
    struct word_set pending[STEPS]; /* A step without arguments does not run. */
    enum systemctl_step step;       /* The running or last step. */
    struct word_set arguments;      /* The arguments of that step. */
    pid_t pid;                      /* The process of that step, or 0. */
    int output;                     /* The pipe from that process, or -1. */
    bool succeeded; /* The result of the last step that has ended. */
    struct buf text;
};

/* *s must be zeroed. */
void systemctl_init(struct systemctl *s);
void systemctl_close(struct systemctl *s);

/* Adds an argument to a step. A template stands for all of its instances. */
void systemctl_add(struct systemctl *s, enum systemctl_step step,
                   const char *word);
/* Drops a step, even if it is running. */
void systemctl_cancel(struct systemctl *s, enum systemctl_step step);
/* Abandons the running step, which is repeated later. */
void systemctl_interrupt(struct systemctl *s);
bool systemctl_is_idle(const struct systemctl *s);

/* Continues the steps. Call it after adding one, and when s->output is
 * readable, until it returns NULL. Any other result is the output of s->step,
 * which has ended. The text is valid until the next call, and "" on failure. */
char *systemctl_continue(struct systemctl *s);

#endif
