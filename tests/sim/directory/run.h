/* Random runs of -db-dir on three simulated voters and a replica.
 *
 * Programs create, write, rename and delete databases while nodes crash. On one
 * host, the victim, files and the whole directory also change behind the node's
 * back. A model follows only the programs' calls, and every host must end with
 * the model's databases at the model's paths.
 *
 * Some runs add a crash while a host imports a backup under a former name, a
 * host that misses a rename, or a rename while the importer is down. Half of
 * the crashes leave the records of release 0.9.0, and the node can crash
 * again while it converts them. */
#ifndef TESTS_SIM_DIRECTORY_RUN_H
#define TESTS_SIM_DIRECTORY_RUN_H

#include "tests/sim/scale/hosts.h"

#define NODES (HOSTS + 1)
#define LIVE_NAMES                                            \
    4u /* The other names are for files that are being built. \
        */
#define NAMES 32u
#define VOLUMES_MAX 6u

struct run_counts {
    unsigned commits, renames, replacements, deletes, unknown;
    unsigned crashes, crashes_in_move, crashes_in_enrollment;
    unsigned crashes_in_conversion, changes, mounts;
    uint64_t followers[FOLLOWER_COUNTS];
};

/* What the programs have put under one name. */
struct expected {
    bool exists;
    struct uuid db;
    uint64_t value;
    bool tainted; /* The victim may import a file while the name is free. */
};

struct run {
    struct sim *sim;
    struct sim_node *victim;
    struct expected files[NAMES];
    unsigned next_name;
    uint64_t next_value;
    bool crashes;  /* Nodes may crash now. */
    bool upgrades; /* A crash may leave the records of release 0.9.0. */
    /* These directories can be mounted on the victim. */
    struct directory volumes[VOLUMES_MAX];
    unsigned n_volumes;
    struct run_counts *counts;
};

struct run_plan {
    uint64_t seed;
    /* A node takes any file that it finds for a replacement, as release 0.5.0
     * does. */
    bool old_policy;
    bool followers;         /* See tests/sim/followers.h. */
    enum sim_mutant mutant; /* Only the followers' mutants have an effect. */
};

/* Returns false with the violation in `why`. */
bool directory_run(struct run_plan plan, struct run_counts *counts,
                   char why[TEXT_MAX]);

/* ---- disturb.c ---- */

/* The result is valid until the second next call. */
const char *run_path(const struct sim_node *n, unsigned name);

void disturb_begin(struct run *r);
/* Changes a file or the directory of the victim. */
void disturb_victim(struct run *r);
void disturb_crash(struct sim_node *n);

/* ---- records.c ---- */

/* Gives a stopped node the records that a crash of release 0.9.0 leaves: an
 * enrollment without its id, or a second member file from a rename. */
void records_downgrade(struct sim_node *n);
bool records_are_old(const struct sim_node *n);
/* Describes what the node has beyond the model's databases, or returns NULL. */
const char *records_leftover(const struct run *r, struct sim_node *n);

#endif
