/* Decides when a singleton that does not work is restarted or moved. Pure.
 *
 * After 30 s without working, it is restarted. If that does not help, the role
 * is offered to the standbys, and if none accepts, it is restarted again. A
 * start that never finishes is moved at once. Two rules slow this down if all
 * hosts have the fault: each further attempt on a host waits twice as long, and
 * a host that has offered the role accepts no switchover for a while. Both end
 * when the application works somewhere. */
#ifndef HOSTING_ROLE_RECOVERY_H
#define HOSTING_ROLE_RECOVERY_H

#include <stdbool.h>
#include <stdint.h>

#define RECOVERY_PATIENCE_US UINT64_C(30000000)
/* An application may take this long to work for the first time. */
#define RECOVERY_START_US UINT64_C(600000000)

struct recovery_facts {
    bool active; /* The application runs here, and is not being stopped. */
    bool works; /* It works, here if `active`, and otherwise on another host. */
    bool down;  /* A unit has failed, so this is no slow start. */
    bool busy;  /* A unit is starting, or a long transaction makes progress. */
    bool has_standby;
    uint64_t starts; /* It changes if systemd starts the application again. */
};

enum recovery_action { RECOVERY_NONE, RECOVERY_RESTART, RECOVERY_MOVE };

/* A zeroed one is valid. */
struct recovery {
    struct recovery_facts last;
    enum recovery_action
        action;             /* It is none unless the last facts were active. */
    uint64_t began_us;      /* The present start began at this time. */
    bool follows_attempt;   /* It is a restart by this module. */
    bool has_worked;        /* The application has worked since then. */
    uint64_t start_took_us; /* The last start took this long; or 0. */
    uint64_t failing_us;    /* The patience counts from this time. */
    uint64_t working_us;    /* It has worked without a break since then. */
    unsigned attempts;      /* No lasting success has followed these. */
    bool was_restarted;     /* The next attempt is a move. */
    uint64_t offered_us, refuses_until_us;
};

/* Call this in each turn of the supervisor's loop. Updates r->action. */
void recovery_step(struct recovery *r, const struct recovery_facts *facts,
                   uint64_t now_us);

/* Returns true if this host should accept no switchover. */
bool recovery_refuses_role(const struct recovery *r, uint64_t now_us);

#endif
