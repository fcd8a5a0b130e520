/* A singleton: on each host a supervisor, and a program that writes to all
 * databases.
 *
 * The supervisors decide with hosting/role/candidate.c, and the nodes answer
 * with node/sessions/singleton.c. The second session of each database belongs
 * to the program, and writes only while an instance runs on its host. While
 * faults happen, the supervisors' clocks run at different rates, supervisors
 * pause, and programs survive their SIGKILL. One node may announce its features
 * late, or act as release 1.0.0 until it is upgraded. */
#ifndef TESTS_SIM_SINGLETON_H
#define TESTS_SIM_SINGLETON_H

#include "hosting/role/candidate.h"
#include "tests/sim/sim.h"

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
    bool is_unfenced;     /* Its node let it start in a mixed cluster. */
};

/* Hides these features of `node` for `us`. FEATURE_EPOCHS alone stands for
 * release 1.0.0. Call it before the nodes start. */
void singleton_hide_features(struct sim_node *node, uint64_t features,
                             uint64_t us);
void singleton_show_features(struct sim *s);
/* Hides features in some random runs. */
void singleton_delay_features(struct sim *s);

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
