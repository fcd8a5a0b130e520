/* Finds the transaction that took a database to a given txid.
 *
 * The state machine remembers the last TOKEN_RING transactions of a database.
 * That is not enough for a commit that waits for its node to restart while
 * other nodes write. So each node also keeps a history of all databases in
 * memory, at 16 bytes per transaction. The history is not part of the
 * replicated state: a node that received a snapshot has a gap, which it fills
 * by asking its peers (node/sessions/outcome_query.h). */
#ifndef REPLICATION_OUTCOMES_H
#define REPLICATION_OUTCOMES_H

#include "replication/database.h"
#include "wire/outcome.h"

/* A block holds up to TOKEN_RING transactions. The newest OUTCOME_BLOCKS_MIN
 * blocks are always kept. Others are kept for OUTCOME_KEEP_US, which exceeds
 * the deadline of a commit, up to a total of OUTCOME_BLOCKS_MAX. */
#define OUTCOME_BLOCKS_MIN HISTORY_LENGTH(1024u)
#define OUTCOME_BLOCKS_MAX HISTORY_LENGTH(65536u)
#define OUTCOME_KEEP_US 30000000u

struct outcomes {
    struct list blocks; /* The oldest block comes first. */
    unsigned n_blocks;
};

void outcomes_init(struct outcomes *o);
void outcomes_close(struct outcomes *o);

/* Call this after each accepted transaction of `m`. It saves the state
 * machine's ring once per TOKEN_RING calls. */
void outcomes_accepted(struct outcomes *o, const struct machine_db *m,
                       const struct db_env *env);

/* Adds a transaction that a peer has reported. */
void outcomes_add(struct outcomes *o, const struct outcome_message *answer,
                  uint64_t now_us);

/* Returns false if the history does not have that transaction. */
bool outcomes_find(const struct outcomes *o, const struct uuid *db,
                   uint64_t txid, struct outcome *out);

/* Returns false if the state machine's ring does not have that transaction. */
bool outcome_of_machine(const struct machine_db *m, uint64_t txid,
                        struct outcome *out);

enum outcome_search {
    OUTCOME_FOUND,
    OUTCOME_PENDING, /* The peers were asked, and `db` is woken again. */
    OUTCOME_FORGOTTEN
};

/* Looks for transaction `txid` of `db` in all sources. The caller keeps
 * *asked_us between calls; it limits the rate of questions to peers. */
enum outcome_search outcome_search(struct database *db, uint64_t txid,
                                   uint64_t *asked_us, struct outcome *out);

#endif
