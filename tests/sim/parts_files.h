/* What the simulation knows about the parts files of large transactions. */
#ifndef TESTS_SIM_PARTS_FILES_H
#define TESTS_SIM_PARTS_FILES_H

#include "tests/sim/check.h"

/* Applies the parts that the proposer of `e` has written to the model, and
 * checks that enough disks have them. */
void parts_files_accept(struct sim *s, struct model_db *m, unsigned group,
                        const struct entry_txn *e);
/* Returns the number of parts files in the node's Raft directory. */
unsigned parts_files_count(const struct sim_node *n);
/* A healthy cluster must delete all parts files soon. */
void parts_files_check_gone(struct sim *s);
void parts_files_free(struct check *c);

#endif
