/* Is a store the one that was there before, or an old copy of it? Each start of
 * a store has a count and a random mark (struct store_identity), which its
 * peers remember. Pure. */
#ifndef CONSENSUS_STORE_STARTS_H
#define CONSENSUS_STORE_STARTS_H

#include "consensus/store/store.h"

/* The store is opened once more. */
void starts_next(struct store_identity *id, uint64_t random);

/* A copy was opened less often than what is known of it, or as often, which
 * then was another start. */
bool starts_are_older(uint64_t starts, uint64_t known);

/* For the `features` of a hello to the node with that store. */
uint64_t starts_remembered(const struct uuid *store, uint64_t starts);

/* The same, seen from the store itself: a peer that says these features in its
 * hello remembers a start of a number that is in the list, and which was
 * another one. So a copy is told apart however often it was opened since. */
bool starts_were_others(const struct store_identity *id, uint64_t features);

#endif
