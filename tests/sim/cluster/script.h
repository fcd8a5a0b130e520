/* Runs a script on three nodes that have applications and no random faults. */
#ifndef TESTS_SIM_CLUSTER_SCRIPT_H
#define TESTS_SIM_CLUSTER_SCRIPT_H

#include "tests/sim/stage.h"

/* The first node leads. Pass the result to script_run(). */
static inline struct stage *script_stage(enum sim_mutant mutant)
{
    struct stage *t = stage_open(3, 0);

    t->sim->plan.mutant = mutant;
    t->sim->calm = true;
    t->sim->rest_us = 200;
    for (unsigned i = 0; i < 3; i++) {
        guests_init(&t->sim->nodes[i]);
    }
    return t;
}

/* Runs the script, frees the stage and returns the simulator's report. */
static inline struct sim_report script_run(struct stage *t,
                                           void (*script)(struct stage *t))
{
    struct sim_report report;

    script(t);
    report = t->sim->report;
    stage_close(t);
    return report;
}

#endif
