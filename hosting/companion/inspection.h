/* Observes what systemd does not report: whether the application could start on
 * this host, whether its running units have Marmot, and which version it has.
 *
 * An *inspection* may block, so a child process makes it. There is one every
 * 30 s, and one after each reload of systemd, each start and each request of a
 * drill, and one when the application begins to work. Transactions fail in an
 * outage, so inspections are frequent then, and one follows its end. If one
 * cannot tell, the earlier findings remain.
 *
 * The application is *confirmed* on this host when it has worked for 5 s
 * without a crash, and an inspection after that time has found no fault in the
 * running application. The host's history (history.h) records that, and also a
 * run of the singleton that ends without it. */
#ifndef HOSTING_COMPANION_INSPECTION_H
#define HOSTING_COMPANION_INSPECTION_H

#include <sys/types.h>
#include <time.h>

#include "hosting/companion/unit_watch.h"

/* systemd touches this file whenever it has loaded the units. */
#define LOAD_STAMP "/run/systemd/systemd-units-load"

#define FINDINGS_MEMO_BYTES 16384

struct inspection_order {
    const struct application *application;
    bool is_idle;        /* No singleton unit may run. */
    bool follows_outage; /* Look for UNIT_FAULT_LOST_TRACK, which costs more. */
    bool is_drill;       /* Fill `drill` too. */
    uint64_t drill;      /* All requests of the present drill share it; or 0. */
    /* The drill wants the log of the unit at this index, since that time. */
    unsigned suspect;
    uint64_t since_s;
};

/* Each text has a cause and a remedy, or is "". */
struct findings {
    char problem[SINGLETON_PROBLEM_BYTES];
    bool is_obstacle; /* The problem would keep the singleton from working. */
    uint32_t version; /* It is 0 if a part of the application is missing. */
    uint8_t faults[APPLICATION_UNITS_MAX]; /* Each is an enum unit_fault. */
    bool is_refuted;      /* The problem is that of the running application. */
    bool uses_database;   /* It was seen to use a replicated database. */
    bool uses_substitute; /* It uses a local one in its place. */
    bool
        is_undecided; /* A new instance has shown neither, so ask again soon. */
    bool is_early;    /* A process is still starting, so try again soon. */
    char doubt[SINGLETON_PROBLEM_BYTES]; /* The fields above are not valid. */

    struct drill_result drill; /* Its token is not set. */
    char local_files[SINGLETON_PROBLEM_BYTES];
    bool has_role_files; /* A unit that needs the role has written them. */
    /* The inspector keeps expensive results here for its next run. */
    char memo[FINDINGS_MEMO_BYTES];
};

/* Runs in the child. *out is zeroed except for its memo, and is shared with the
 * child's own children. */
typedef void inspector_fn(const struct inspection_order *order,
                          struct findings *out);

struct inspection_facts {
    struct unit_watch *watch; /* It receives the faults of its units. */
    uint64_t run;             /* The singleton units run as this run; or 0. */
    bool is_idle;
    bool works; /* The supervisor says so. */
    bool is_outage;
    uint64_t drill_token;
};

struct inspection {
    inspector_fn *inspector;
    int state;
    struct findings findings; /* Of the last child that could tell. */
    struct findings *draft;   /* The child writes here. */
    unsigned doubts;          /* This many children in a row could not tell. */
    struct application_observations observed;

    pid_t child; /* It may be 0. */
    /* What the running or last child has begun with. */
    struct {
        uint64_t us, drill_token;
        struct timespec loaded; /* The last reload of systemd. */
        uint64_t starts[APPLICATION_UNITS_MAX];
    } began;
    uint64_t next_us;
    bool is_outage;
    /* Findings from before this time may not show the effects of an outage. */
    uint64_t settled_us;
    bool is_settled;      /* The present findings are later. */
    uint64_t drill_token; /* The present drill has it; or 0. */

    uint64_t run;       /* The present run, or 0. */
    uint64_t run_s;     /* The last one began then. */
    uint64_t trial_us;  /* The same on this clock, or 0 once it is confirmed. */
    unsigned suspect;   /* The last unit that was at fault in that run. */
    unsigned crashes;   /* The units had this many at `steady_us`. */
    uint64_t steady_us; /* The application has worked since then; or 0. */
    bool is_checked;    /* A child has found no fault 5 s later. */
};

/* *i must be zeroed. Borrows `state`, the directory STATE of application.h. */
void inspection_init(struct inspection *i, inspector_fn *inspector, int state);
void inspection_close(struct inspection *i);

/* Does not block. Call it every second, and after SIGCHLD. Returns true if the
 * fault of a unit has changed. */
bool inspection_step(struct inspection *i, const struct inspection_facts *f,
                     uint64_t now_us);

/* Makes the findings count as outdated until an inspection after `until_us`. */
void inspection_unsettle(struct inspection *i, uint64_t until_us);

/* Returns true if the findings show the state after the last outage. */
bool inspection_is_settled(const struct inspection *i);

/* Completes a report after unit_watch_report(). */
void inspection_report(const struct inspection *i, struct companion_report *r);

#endif
