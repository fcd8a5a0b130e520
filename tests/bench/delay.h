/* Distance between nodes: a process that passes on what arrives at one port of
 * loopback to another one, and back, each way so much later. */
#ifndef BENCH_DELAY_H
#define BENCH_DELAY_H

#include <stdint.h>
#include <sys/types.h>

/* Returns the child, which dies with this program, or -1. */
pid_t delay_start(unsigned from_port, unsigned to_port, uint64_t delay_us);

#endif
