/* The messages between the two processes of a companion.
 *
 * The *controller* runs as root, and starts, stops and watches the units. The
 * *supervisor* runs as the application's user, and does everything else. A
 * request therefore has no name of a unit, command or path.
 *
 * The structs travel unencoded through a SOCK_SEQPACKET socket. Each message
 * has the sender's whole state, so only the newest one counts. */
#ifndef HOSTING_CONTRACT_COMPANION_CONTROL_H
#define HOSTING_CONTRACT_COMPANION_CONTROL_H

#include "wire/singleton.h"
#include "wire/singleton_details.h"

enum companion_goal { COMPANION_KILL, COMPANION_STOP, COMPANION_RUN };

enum companion_maintenance {
    COMPANION_MAINTENANCE_UNKNOWN, /* The node has not answered yet. */
    COMPANION_MAINTENANCE_OFF,
    COMPANION_MAINTENANCE_ON
};

struct companion_request {
    uint64_t run; /* The supervisor counts the starts of the singleton units. */
    struct singleton_instance instance; /* It is constant during a run. */
    /* The run ends at this time of clock_boot_us(), whatever the goal is. */
    uint64_t kill_at_us;
    uint64_t unit_restarts; /* If this changes, the faulty units restart. */
    /* The singleton was last seen to work on another host at this second of
     * clock_boot_us(). It is 0 if the singleton does not work there now. */
    uint64_t elsewhere_s;
    /* If this changes, another host has had the role since the last run. */
    uint64_t foreign_generation;
    uint64_t drill_token; /* A new value other than 0 requests an inspection. */
    bool is_outage;       /* The node is down, or cannot reach a majority. */
    enum companion_goal goal;
    enum companion_maintenance maintenance;
    enum application_state state;
    char text[SINGLETON_PROBLEM_BYTES]; /* This sentence explains `state`. */
};

/* A later value is worse. */
enum unit_health {
    UNIT_UP,
    UNIT_STARTING,
    UNIT_DOUBTFUL, /* A job has failed, or systemd does not answer. */
    UNIT_STOPPED,  /* Someone has asked systemd to stop the unit. */
    UNIT_DOWN
};

/* The health of the units that should run on this host now. */
struct units_health {
    /* These are of the main service, which is the first one, of the worst
     * singleton unit that is no timer, path or job, and of the worst unit. */
    enum unit_health main, singletons, all;
    /* A unit runs, but is known not to work, whatever the check says. */
    bool is_broken;
    bool uses_substitute; /* It writes a local database, so the role must move.
                           */
    bool has_role_files;  /* A singleton unit has written local files. */
    bool is_job;          /* No unit runs permanently. */
    uint32_t main_pid;    /* It may be 0. */
    uint64_t main_starts; /* It changes when the main service starts again. */
    char why[SINGLETON_PROBLEM_BYTES]; /* It is "" if `all` is UNIT_UP. */
    /* A fault that would show at the next start, with its remedy; or "". */
    char warning[SINGLETON_PROBLEM_BYTES];
};

struct companion_report {
    uint64_t run; /* The controller has begun this run. */
    bool ended;   /* All of its processes are dead. */
    bool crashed; /* Some of them were killed, because the lease ended. */
    bool stopped; /* The other units have stopped for maintenance. */
    struct units_health health;
    /* This counts the restarts for UNIT_FAULT_LOST_TRACK, and names the last
     * such unit. */
    uint64_t restarts;
    char restarted[128];
    /* The singleton units could not start for this reason, or it is "". */
    char obstacle[SINGLETON_PROBLEM_BYTES];
    struct application_observations observed;
    /* The last inspection has found these unreplicated files, with a remedy. */
    char local_files[SINGLETON_PROBLEM_BYTES];
};

#endif
