/* Judges an application's units by the output of `systemctl show`. Pure. */
#ifndef HOSTING_COMPANION_UNIT_WATCH_H
#define HOSTING_COMPANION_UNIT_WATCH_H

#include "hosting/companion/application.h"
#include "hosting/contract/companion_control.h"

#define UNIT_WATCH_PROPERTIES                                              \
    "Id,LoadState,ActiveState,SubState,Result,Type,Job,MainPID,NRestarts," \
    "InvocationID,ControlGroup"

struct watched_unit {
    enum unit_health health;
    const char *phrase; /* This explains `health`, as in "has failed". */
    bool alive;         /* It may have a process, or is about to start. */
    bool killed;        /* A signal that it did not handle has ended it. */
    bool missing;       /* systemd cannot load it. */
    uint32_t pid;
    char invocation[33];
    uint64_t starts;      /* It counts the changes of `invocation`. */
    uint64_t restarts;    /* This is systemd's count of automatic restarts. */
    unsigned crashes;     /* No stable time has followed this many of them. */
    uint64_t unstable_us; /* It last restarted or was not up at this time. */
    char cgroup[512];     /* It may be "". */
};

struct unit_watch {
    const struct application *application;
    struct watched_unit units[APPLICATION_UNITS_MAX];
};

/* Keeps `a`. */
void unit_watch_init(struct unit_watch *w, const struct application *a);

/* Forgets the past of the singleton units, or of the others, which start now.
 */
void unit_watch_begin(struct unit_watch *w, bool singleton);

/* Takes the output for all units in their order, with the patterns of templates
 * last. Changes `text`. Returns false if a unit is absent. */
bool unit_watch_read(struct unit_watch *w, char *text, uint64_t now_us);

/* Returns true if none of the singleton units, or of the others, is alive. */
bool unit_watch_all_dead(const struct unit_watch *w, bool singleton);

/* Returns true if a singleton unit had no chance to exit in order. */
bool unit_watch_any_killed(const struct unit_watch *w);

/* Fills r->health and r->obstacle. The singleton units count only if `runs`. */
void unit_watch_report(const struct unit_watch *w, bool runs,
                       struct companion_report *r);

bool unit_is_template(const char *name);

#endif
