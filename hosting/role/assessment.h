/* Derives the state of an application on this host from the role, the units and
 * the check. Pure. */
#ifndef HOSTING_ROLE_ASSESSMENT_H
#define HOSTING_ROLE_ASSESSMENT_H

#include "hosting/contract/companion_control.h"
#include "hosting/role/check.h"

struct assessment_facts {
    bool on_all_hosts; /* Some units run without the role. */
    bool active;       /* The singleton runs here, and is not being stopped. */
    bool running;      /* A process of it may exist. */
    bool standby;      /* This host is fit, and another one has the role. */
    bool forwards;     /* The port of -forward is open. */
    bool asks_url;  /* The check needs an answer, and not only a connection. */
    bool may_pause; /* An answer of 503 may be intended. */
    bool maintenance;
    bool stopped; /* The units on all hosts have stopped for it. */
    const struct units_health *units;
    const char *target;               /* This is the value of -check, or "". */
    const struct check_result *check; /* It is ignored without a target. */
};

struct assessment {
    enum application_state state;
    bool takes_requests; /* A load balancer should use this host. */
    bool works;          /* The singleton needs no recovery. */
    bool failed; /* It does not work, and nobody can have intended that. */
    char problem[SINGLETON_PROBLEM_BYTES]; /* It may be "". */
};

void assess(const struct assessment_facts *f, struct assessment *out);

#endif
