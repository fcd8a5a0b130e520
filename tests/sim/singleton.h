/* A singleton: on each host a supervisor, and a program that writes to all
 * databases.
 *
 * The supervisors decide with hosting/role/candidate.c, and the nodes answer
 * with node/hosting/singleton.c. The second session of each database belongs
 * to the program, and writes only while an instance runs on its host. While
 * faults happen, the supervisors' clocks run at different rates, supervisors
 * pause, and programs survive their SIGKILL. */
#ifndef TESTS_SIM_SINGLETON_H
#define TESTS_SIM_SINGLETON_H

#include "hosting/role/candidate.h"
#include "tests/sim/guest.h"
#include "tests/sim/sim.h"

/* See mirror.c. */
struct sim_mirror {
    struct conn conn;
    unsigned connection; /* This counts the connections. */
    struct session_mirror state;
    uint64_t closed[FILES_LANES], stored[FILES_LANES]; /* These count files. */
    uint64_t
        delay_us[FILES_LANES]; /* Unless it is 0, each ticket takes that. */
    uint64_t connected_us, dead_until_us;
    bool is_late[FILES_LANES]; /* No ticket has been quick since a delay. */
    uint64_t delays;
    bool lacks_log; /* No ticket covers this closed file. */
};

struct supervisor {
    struct sim_node *node;
    unsigned place; /* The database at this place has the role. */
    struct candidate candidate;
    struct singleton_instance instance; /* It was started last. */
    uint64_t clock_us, read_us; /* Its own clock, and when that was read. */
    unsigned clock_rate;
    uint64_t paused_until_us;
    uint64_t
        exit_at_us; /* The program has got SIGTERM, and exits then; or 0. */
    struct uuid taken_in; /* It last proposed to hold this database's role. */
    struct sim_mirror mirror; /* It runs if plan.mirror is set. */
};

/* Starts the supervisor of one host, or those of all hosts. */
void supervisor_start(struct sim_node *n, unsigned place);
void singleton_begin(struct sim *s, unsigned place);
/* After the faults: requires that an instance commits, and stops all. */
void singleton_end(struct sim *s);

/* Returns the program's session of the database at `place`. */
struct guest *singleton_guest(const struct sim_node *n, unsigned place);
/* Takes the node's answer to a request. */
void supervisor_told(struct supervisor *v, const struct session_message *m);

/* Does to a shard what the takeover of another singleton does. */
void singleton_raise_epoch(struct sim_node *n, unsigned shard);
/* A session has proposed g->token. A commit of the program sometimes meets a
 * new epoch or a partition. */
void singleton_proposed(const struct guest *g);

/* ---- mirror.c ---- */

struct model_db;

/* Connects to `db` while the program runs. */
void sim_mirror_step(struct supervisor *v, struct database *db);
void sim_mirror_take_ticket(struct supervisor *v, uint64_t ticket);
void sim_mirror_note_proposal(const struct guest *g);
void check_files_precede(struct sim *s, const struct model_db *db,
                         uint64_t token);

/* ---- check_singleton.c ---- */

/* Returns the number under which the checks know an instance. */
uint64_t instance_key(const struct singleton *role);
/* A supervisor proposes to take the role `was`. */
void check_role_wanted(struct sim *s, const struct uuid *db,
                       const struct singleton *was,
                       const struct singleton *next);
/* A holder that has not started proposes its role to another database. */
void check_role_restored(struct sim *s, const struct singleton *role);
/* A node tells the holder that it may start its program. */
void check_may_start(const struct supervisor *v, const struct singleton *role);
void check_started(const struct supervisor *v);
void check_instance_proposed(const struct guest *g);

#endif
