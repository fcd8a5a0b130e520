/* The restart policy: decides what to do about a singleton that does not work.
 * Pure.
 *
 * There are two deadlines. A failure gets 30 s. A state that someone may have
 * intended, such as a start, gets -grace. Each deadline that passes brings the
 * next remedy:
 *
 *   1. The faulty units are restarted, if the application has other units.
 *   2. The application is restarted.
 *   3. The role is offered to the standbys. If none accepts, step 2 follows.
 *
 * A first start that never finishes goes directly to step 3. Two rules slow the
 * remedies down if all hosts have the fault: each further attempt on a host
 * waits longer, and a host that has offered the role accepts no switchover for
 * a while. Both end when the application works somewhere. */
#ifndef HOSTING_ROLE_RECOVERY_H
#define HOSTING_ROLE_RECOVERY_H

#include <stdint.h>

struct recovery_facts {
    bool active; /* The application runs here, and is not being stopped. */
    bool works; /* It works, here if `active`, and otherwise on another host. */
    bool failed;    /* It does not work, and nobody can have intended that. */
    bool migrating; /* A long transaction explains why it does not work. */
    bool partial;   /* Its faulty units can be restarted without the others. */
    bool has_standby;
};

enum recovery_state {
    RECOVERY_INACTIVE,
    RECOVERY_WORKING,
    RECOVERY_WAITING,    /* The deadline is -grace. */
    RECOVERY_FAILING,    /* The deadline is that of a failure. */
    RECOVERY_OFFERING,   /* The caller must offer the role. */
    RECOVERY_RESTARTING, /* The caller must stop the application. */
    RECOVERY_STATES
};

enum recovery_remedy { REMEDY_NONE, REMEDY_UNITS, REMEDY_APPLICATION };

/* Set `grace_us`, and zero the rest. */
struct recovery {
    uint64_t grace_us;
    enum recovery_state state;
    uint64_t entered_us; /* The time of the last change of `state`. */
    /* The caller restarts the faulty units whenever this grows. */
    uint64_t unit_restarts;
    enum recovery_remedy tried; /* The last remedy for the present fault. */
    unsigned attempts;   /* Restarts and moves without a lasting success. */
    bool has_worked;     /* The present run has worked at some time. */
    uint64_t trouble_us; /* The last time of working, starting or a remedy. */
    uint64_t excused_us; /* The last time at which a migration was running. */
    uint64_t working_us; /* The application has worked since this time. */
    uint64_t refuses_until_us;
};

/* Call this in each turn of the supervisor's loop. */
void recovery_step(struct recovery *r, const struct recovery_facts *facts,
                   uint64_t now_us);

/* Returns true if the policy wants the present run to end. */
bool recovery_ends_run(const struct recovery *r);

/* Returns true if this host should accept no switchover. */
bool recovery_refuses_role(const struct recovery *r, uint64_t now_us);

#endif
