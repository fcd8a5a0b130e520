/* Advances the simulated clock in a directed test. */
#ifndef TESTS_SIM_CLUSTER_PASS_H
#define TESTS_SIM_CLUSTER_PASS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/sim/sim.h"

/* Runs the simulation for `us`. A violation fails the test. */
static inline void pass(struct sim *s, uint64_t us)
{
    if (!sim_pass(s, us)) {
        fail_msg("%s", s->report.why);
    }
}

#endif
