/* What is on a virtual disk, for disk.c. */
#ifndef TESTS_CLUSTER_PLATTER_H
#define TESTS_CLUSTER_PLATTER_H

#include "tests/sim/sim.h"

/* It survives from now on. */
void platter_write(struct sim_node *n, const struct store_write *w);
void platter_add(struct disk_group *g, const struct raft_entry *e);
/* Entries from `index` on go. */
void platter_cut(struct disk_group *g, uint64_t index);

/* At a start during the faults, the disk sometimes turns out to be corrupt. */
void platter_maybe_corrupt(struct sim_node *n);

struct store_snapshot platter_copy_snapshot(const struct store_snapshot *s);
void platter_free_snapshot(struct store_snapshot *s);

#endif
