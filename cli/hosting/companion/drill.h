/* The state of marmot drill, for its two files. drill.c plans the drill and
 * reports it, and drill_moves.c talks to the node. */
#ifndef CLI_HOSTING_COMPANION_DRILL_H
#define CLI_HOSTING_COMPANION_DRILL_H

#include <signal.h>

#include "base/addresses.h"
#include "base/limits.h"
#include "cli/internal.h"
#include "wire/singleton_details.h"

enum drill_outcome { DRILL_SKIPPED, DRILL_WORKS, DRILL_FAILED };

struct drill_host {
    uint64_t node;
    char label[NODE_LABEL_BYTES];
    enum drill_outcome outcome;
    bool is_planned;    /* The role is to move there. */
    bool wants_log;     /* The application has failed there. */
    bool uses_database; /* It was seen to use a replicated database there. */
    int64_t pause_ms;   /* The move to this host took this long; or -1. */
    char why[2 * SINGLETON_PROBLEM_BYTES];
    char log[DRILL_LOG_BYTES];
};

struct drill {
    const struct call *call;
    const char *role; /* This is the name of the role's database. */
    uint64_t token;
    json_t *view; /* The node's last answer to /drill; it is owned. */
    unsigned count;
    struct drill_host hosts[NODES_MAX];
};

/* A signal that should end the drill sets this. */
extern volatile sig_atomic_t drill_is_interrupted;

/* Prints progress to stderr. */
void drill_say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* These read the view. A host that it lacks has no text and no flag. */
const char *drill_text(const struct drill *d, const struct drill_host *h,
                       const char *key);
bool drill_flag(const struct drill *d, const struct drill_host *h,
                const char *key);
/* Returns the node that has the role, or 0. */
uint64_t drill_holder(const struct drill *d);

/* Fills d->hosts from a first view. Prints the reason for false. */
bool drill_begin(struct drill *d);

/* Waits until each companion has inspected its host for d->token. */
void drill_inspect(struct drill *d);

/* Returns true if `h` has the role, and the application is starting there. */
bool drill_is_starting(const struct drill *d, const struct drill_host *h);

/* Moves the role to `h` unless it is there, waits until the application is
 * confirmed there, and records the outcome. An interruption ends only a move
 * that `is_trial`. Returns true if the application works there. */
bool drill_move(struct drill *d, struct drill_host *h, bool is_trial);

/* Waits briefly until the application is confirmed on `h`, without a move. */
bool drill_confirm(struct drill *d, struct drill_host *h);

/* Concludes that the application works on `h`, where it is confirmed. */
void drill_pass(const struct drill *d, struct drill_host *h);

void drill_conclude(struct drill_host *h, enum drill_outcome outcome,
                    const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
