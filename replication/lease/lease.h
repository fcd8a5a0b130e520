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
/* A lease from the previous leader remains valid until it expires. */
void lease_leader_changed(struct database *db);
/* Ends the validity of a lease that was granted before `term`. The node still
 * holds the lease, and an open transaction goes on. */
void lease_end_earlier(struct database *db, uint64_t term);
/* Returns true if this node holds the lease and has applied the log as far as
 * the grant requires. Its state machine then has every acknowledged commit. */
bool lease_is_good(struct database *db);
/* Like lease_is_good(), and no transaction of an earlier holder can still
 * commit (handover.h). Every new write lock requires this. */
bool lease_allows_lock(struct database *db);
/* Publishes the end of the lease in the slot file, and returns that time on the
 * clock of db_env.now_us. Call this only while lease_allows_lock(). */
uint64_t lease_share(struct database *db);
/* Returns how long to wait before acknowledging a transaction that is known to
 * be accepted since `since_us`, or 0 if no wait is needed. */
uint64_t lease_answer_wait(struct database *db, uint64_t since_us);
/* Requests, renews or releases the lease, if that is due. */
void lease_step(struct database *db);
/* Call this when the leader asks which leases this node holds. It requests the
 * lease again if that is in use and should be renewed. */
void lease_claim(struct database *db);
/* Returns true if the lease was recalled and its quantum is over, so that the
 * waiting node goes first. */
bool lease_is_due_back(const struct database *db);
void lease_yield(struct database *db);
/* The database is in another shard, which has granted nothing yet. */
void lease_moved(struct database *db);

#endif
