/* Detects that a store was replaced by an old copy of itself. Each start of a
 * store has a count and a random mark (struct store_identity), which its peers
 * remember. These functions are pure. */
#ifndef CONSENSUS_STORE_STARTS_H
#define CONSENSUS_STORE_STARTS_H

#include "consensus/store/store.h"

/* Records a new start of the store. */
void starts_next(struct store_identity *id, uint64_t random);

/* Returns true if `starts` belongs to an old copy: its count is below that of
 * `known`, or is equal but has another mark. */
bool starts_are_older(uint64_t starts, uint64_t known);

/* Encodes a remembered start for the `features` of a hello to the store's
 * node. */
uint64_t starts_remembered(const struct uuid *store, uint64_t starts);

/* Returns true if the `features` of a peer's hello name a start whose count is
 * in the store's list, but with another mark. This detects a copy however often
 * it has been opened since. */
bool starts_were_others(const struct store_identity *id, uint64_t features);

#endif
