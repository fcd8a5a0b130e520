/* Judges an application's units by the output of `systemctl show`. Pure. */
#ifndef HOSTING_COMPANION_UNIT_WATCH_H
#define HOSTING_COMPANION_UNIT_WATCH_H

#include <sys/types.h>
#include "hosting/companion/application.h"
#include "hosting/contract/companion_control.h"

#define UNIT_WATCH_PROPERTIES                                              \
    "Id,LoadState,ActiveState,SubState,Result,Type,Job,MainPID,NRestarts," \
    "RemainAfterExit,"                                                     \
    "InvocationID,ControlGroup,ControlPID,After,Persistent,AccuracyUSec,"  \
    "RandomizedDelayUSec,ExecMainStartTimestampMonotonic,"                 \
    "ExecMainExitTimestampMonotonic,ActiveExitTimestampMonotonic,"         \
    "InactiveEnterTimestampMonotonic"

/* What an inspection has found in a running unit, which systemd cannot see. */
enum unit_fault {
    UNIT_FAULT_NONE,
    UNIT_FAULT_UNHEALTHY,    /* Its container fails its own health check. */
    UNIT_FAULT_LACKS_MARMOT, /* It cannot write. */
    /* A process exits before its next write (base/drivers.h). */
    UNIT_FAULT_LOST_TRACK
};

struct watched_unit {
    enum unit_fault fault; /* It lasts until the unit starts again. */
    bool is_job;           /* It is a service that runs once, and then ends. */
    enum unit_health health;
    const char *phrase; /* This explains `health`, as in "has failed". */
    bool dead;    /* It runs nothing, and cannot while its condition fails. */
    bool killed;  /* A signal that it did not handle has ended it. */
    bool missing; /* systemd cannot load it. */
    bool masked;  /* Someone has intended that. */
    bool has_run; /* It has left the inactive state since it was started. */
    uint32_t pid;
    pid_t cleanup_pid; /* The process of its ExecStopPost=, or 0. */
    char cgroup[512];  /* The last one that it had, or "". */

    char invocation[33];
    uint64_t starts;   /* It counts the changes of `invocation`. */
    uint64_t restarts; /* This is systemd's count of automatic restarts. */
    bool end_counted;  /* The result of `invocation` has been seen. */
    /* The journal's match for an invocation that systemd has restarted before
     * its result was seen, or "". */
    char missed[64];
    unsigned crashes;     /* No stable time has followed this many failures. */
    uint64_t unstable_us; /* It last crashed or was not up at this time. */

    bool persistent;  /* It is a timer with Persistent=true. */
    uint64_t delay_s; /* That timer can start its job this much late. */
};

struct unit_watch {
    const struct application *application;
    struct watched_unit units[APPLICATION_UNITS_MAX];
    /* after[i][k] is set if unit i starts after unit k. */
    bool after[APPLICATION_UNITS_MAX][APPLICATION_UNITS_MAX];
};

/* *w must be zeroed. Keeps `a`. */
void unit_watch_init(struct unit_watch *w, const struct application *a);

/* Forgets the failures of the unit at `index`, which starts now. */
void unit_watch_forget(struct unit_watch *w, unsigned index);

/* Takes the output for all units in their order, with the patterns of templates
 * last. Changes `text`. Returns false if a unit is absent. */
bool unit_watch_read(struct unit_watch *w, char *text, uint64_t now_us);

/* Takes the journal's entries about failures of the `missed` invocations. */
void unit_watch_read_failures(struct unit_watch *w, const char *text,
                              uint64_t now_us);

/* Fills `order` with the indexes of all units, in the order of their starts. */
void unit_watch_order(const struct unit_watch *w, unsigned *order);

/* Returns the unit that takes the requests, or NULL. */
const struct watched_unit *unit_watch_main(const struct unit_watch *w);

/* Returns true if all singleton units, or all others, are dead. */
bool unit_watch_all_dead(const struct unit_watch *w, bool singleton);

/* Returns true if all units are up. The singleton units count only if `runs`.
 */
bool unit_watch_all_up(const struct unit_watch *w, bool runs);

/* Returns true if a singleton unit had no chance to exit in order. */
bool unit_watch_any_killed(const struct unit_watch *w);

/* Fills r->health and r->obstacle. The singleton units count only if `runs`. */
void unit_watch_report(const struct unit_watch *w, bool runs,
                       struct companion_report *r);

/* Returns true if the singleton does not work without this unit. The failure
 * of a timer, path or job is only reported. */
bool unit_is_essential(const struct application_unit *unit);

bool unit_is_template(const char *name);

#endif
