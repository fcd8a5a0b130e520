/* What usleep() does in a simulation that has threads as coroutines. */
#ifndef TESTS_SIM_SLEEP_H
#define TESTS_SIM_SLEEP_H

#include <stdbool.h>
#include <stdint.h>

/* Suspends the running coroutine, or returns false if none is running. loop.c
 * has a weak definition for the simulations without coroutines. */
bool sim_coroutine_sleep(uint64_t us);

#endif
