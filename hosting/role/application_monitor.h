/* The supervisor's view of whether its application works. It runs the check,
 * reports the result (assessment.h), and feeds recovery.h. For a program
 * without -check, it does nothing. */
#ifndef HOSTING_ROLE_APPLICATION_MONITOR_H
#define HOSTING_ROLE_APPLICATION_MONITOR_H

#include "hosting/role/check.h"
#include "hosting/role/recovery.h"
#include "hosting/role/workload.h"

struct application_monitor {
    const struct singleton_options *options;
    const struct workload *workload;
    struct application_report
        answer; /* The supervisor copies it from its node. */
    struct check check;
    uint64_t main_starts; /* See struct units_health. */
    struct recovery recovery;
};

/* Keeps both pointers. */
void application_monitor_init(struct application_monitor *m,
                              const struct singleton_options *options,
                              const struct workload *w);
void application_monitor_close(struct application_monitor *m);

/* `active` is true while the singleton runs here, and is not being stopped. */
void application_monitor_update(struct application_monitor *m,
                                const struct candidate *c, bool active,
                                uint64_t now_us,
                                struct singleton_details *report);

/* Returns true if the role should move to a standby. */
bool application_monitor_gives_up(const struct application_monitor *m);

#endif
