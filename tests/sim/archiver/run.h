/* Random runs of the archiver on three simulated voters and a simulated bucket.
 *
 * Programs create, write, rename and delete databases under a few names, so
 * names return. Meanwhile nodes crash and restart, the network splits, and the
 * bucket fails. In some runs, a clone of all hosts uses the archive for a
 * while. At the end, the code of `marmot restore` restores each name to many
 * times, and oracle.c compares the results with the model (model.h). */
#ifndef TESTS_SIM_ARCHIVER_RUN_H
#define TESTS_SIM_ARCHIVER_RUN_H

#include "archive/index.h"
#include "tests/sim/archiver/model.h"
#include "tests/sim/scale/hosts.h"

/* The last name is only for `marmot rename`, and has no file of its own. */
#define FILE_NAMES 3u
#define NAMES (FILE_NAMES + 1)

#define ALL_HOSTS ((1u << HOSTS) - 1)

#define CUTS_MAX 64u

/* A run has background uploads if its seed is a multiple of this number. */
#define BACKGROUND_SEEDS 3u

struct run_counts {
    unsigned states, tenures;
    unsigned crashes, restarts, partitions, outages, clones, forks;
    unsigned copies;    /* Full copies that ran in the background. */
    unsigned overtaken; /* Those that were recorded after a later file. */
    /* The restores to a time, by their outcome. */
    unsigned exact, warned, refused, unrecorded;
    uint64_t hash; /* It is the hash of the last run's trace. */
};

struct run {
    struct sim *sim;
    struct model model;
    struct run_counts *counts;
    uint64_t next_value;
    int64_t began_ms;
    int64_t archived_ms; /* The archive last had everything at this time. */
    unsigned disturbed;  /* These nodes have ended or lagged since; a mask. */
    /* The periods in which a node may have been cut off. */
    struct {
        int64_t from_ms, to_ms;
    } cuts[CUTS_MAX];
    unsigned n_cuts;
    /* A clone has made the archive ambiguous, so a restore needs a choice. */
    bool is_ambiguous;
    bool is_calm; /* No node crashes by chance. */
    bool is_off;  /* No node restarts. */
};

/* A run has the faults of the profile `seed % PROFILES`. */
enum run_profile {
    PROFILE_MIXED,
    PROFILE_RESTARTS,
    PROFILE_PARTITIONS,
    PROFILE_OUTAGES,
    PROFILES
};

enum run_mutant {
    RUN_UNCHANGED,
    /* A node takes each name in a replayed log for a rename. */
    RUN_REPLAY_RENAMES,
    /* The index omits the names that come and go between two records. */
    RUN_NO_PAST_NAMES
};

/* Returns false with the violation in `why`. */
bool archiver_run(uint64_t seed, enum run_mutant mutant,
                  struct run_counts *counts, char why[TEXT_MAX]);

extern const char *const run_names[NAMES];

/* ---- background.c ---- */

/* With `is_enabled`, full copies are frequent, large and slow in this run. */
void background_begin(bool is_enabled, struct run_counts *counts);

/* ---- disturb.c ---- */

void disturb_begin(struct run *r);
/* May begin a fault, which ends by itself. */
void disturb(struct run *r);
/* Ends the partitions and the outages. */
void disturb_heal(struct run *r);
/* Ends all nodes, by a crash or in order, or starts them again. */
void disturb_power_off(struct run *r);
void disturb_power_on(struct run *r);

/* ---- oracle.c ---- */

/* Returns NULL if a restore of the newest states gives the model's databases,
 * and otherwise the first difference. */
const char *oracle_difference(struct run *r);
/* Restores every name to many times. Call it when there is no difference. */
void oracle_check_past(struct run *r);
/* Returns true if a restore without -history refuses to choose a timeline. */
bool oracle_is_ambiguous(struct run *r);

/* ---- mutants.c ---- */

extern enum run_mutant run_mutant;

#endif
