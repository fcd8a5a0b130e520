/* This node's side of the lease of a database; the leader's is lease_table.h.
 *
 * Nothing here waits or calls back later: messages leave through db->env, and
 * their answers come in as lease_granted and lease_recalled. */
#ifndef REPLICATION_LEASE_H
#define REPLICATION_LEASE_H

#include "replication/database.h"

/* The clock of leases and of leadership proofs, in microseconds. It counts the
 * time that the host was suspended. */
static inline uint64_t lease_clock_us(const struct db_env *env)
{
    return env->lease_now_us != NULL ? env->lease_now_us(env->data)
                                     : env->now_us(env->data);
}

/* Returns true if a lease would run out before its grant arrives here. `why`
 * then says so. */
bool lease_is_too_far(const struct database *db, char *why, size_t size);

/* Returns true if the node has had no lease of `db` from its current shard. */
bool lease_is_first(const struct database *db);
void lease_granted(struct database *db, const struct lease_message *l);
void lease_recalled(struct database *db, uint64_t epoch);
/* What the old leader has granted stays good as long as it is valid. */
void lease_leader_changed(struct database *db);
/* Ends the validity of a lease that was granted before `term`. The node still
 * holds the lease, and an open transaction goes on. */
void lease_end_earlier(struct database *db, uint64_t term);
/* Does this node hold the lease now, and has it read the log as far as that
 * demands? Then what its state machine shows is all that anybody was told. */
bool lease_is_good(struct database *db);
/* Like lease_is_good(), and no transaction of an earlier holder can still
 * commit (handover.h). Every new write lock requires this. */
bool lease_allows_lock(struct database *db);
/* Publishes the end of the lease in the slot file, and returns that time on the
 * clock of db_env.now_us. Call this only while lease_allows_lock(). */
uint64_t lease_share(struct database *db);
/* How long to wait before a session may be told that its transaction, known to
 * be accepted since `since_us`, has been: 0 = not at all. */
uint64_t lease_answer_wait(struct database *db, uint64_t since_us);
/* Ask, renew, release: whatever is due now. */
void lease_step(struct database *db);
/* The leader wants to know what this node holds: ask again for what is in use
 * and should be renewed. */
void lease_claim(struct database *db);
/* Another node has waited for its quantum: its turn comes first. */
bool lease_is_due_back(const struct database *db);
void lease_yield(struct database *db);
/* The database is in another group, which has granted nothing yet. */
void lease_moved(struct database *db);

#endif
