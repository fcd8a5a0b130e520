/* What lease.c and lease_ask.c share. */
#ifndef REPLICATION_LEASE_LEASE_INTERNAL_H
#define REPLICATION_LEASE_LEASE_INTERNAL_H

#include "replication/lease/lease.h"

static inline uint64_t now(const struct database *db)
{
    return lease_clock_us(db->env);
}

static inline void wake_after(struct database *db, uint64_t us)
{
    db->env->wake_after(db->env->data, db, us);
}

static inline uint64_t distance_us(const struct database *db)
{
    const struct db_env *env = db->env;

    return env->distance_us == NULL ? 0
                                    : env->distance_us(env->data, db->group);
}

/* Near the leader, a request is too quick to be worth a prediction. */
static inline bool is_distant(const struct database *db)
{
    return distance_us(db) >= db->env->times.quantum_us;
}

static inline bool is_next_writer(const struct database *db)
{
    return db->lease.wanted_until_us != 0 &&
           now(db) < db->lease.wanted_until_us;
}

static inline bool is_valid(const struct database *db)
{
    return db->lease.held && now(db) < db->lease.until_us;
}

/* Valid, and from the leader through whom commits are learned. */
static inline bool is_current(const struct database *db)
{
    return is_valid(db) &&
           db->lease.term == db->env->term(db->env->data, db->group);
}

/* An import builds and proposes its transaction under the lease. */
static inline bool is_importing(const struct database *db)
{
    return db->copy.import.phase == IMPORT_PROPOSING;
}

/* Returns true if the lease is in use, was lately, or soon will be. */
bool lease_is_used(struct database *db);

/* Releases the lease if it is unused, or recalled and free. */
void lease_release_if_due(struct database *db);

#endif
