/* The singleton role of a database: which instance of an application may run.
 *
 * The role is a register in the database's shard. ENTRY_SINGLETON replaces it
 * by compare-and-swap on `version`. The supervisors of `marmot run -singleton`
 * decide what to write (hosting/role/candidate.h). Pure. */
#ifndef WIRE_SINGLETON_H
#define WIRE_SINGLETON_H

#include <stdint.h>

#include "wire/ids.h"

/* A lease ends this long after its renewal. All hosts must use these values. */
#define SINGLETON_LEASE_US 8000000u
#define SINGLETON_SHORT_LEASE_US 4500000u
/* This bit of `renewal` marks a short lease. */
#define SINGLETON_SHORT (UINT64_C(1) << 63)
/* Other hosts wait this much longer, because clocks run at different rates. */
#define SINGLETON_DRIFT_US 100000u
/* As a successor, this reserves the role for a pause. */
#define SINGLETON_FOR_PAUSE UINT64_MAX

enum singleton_phase : uint32_t {
    SINGLETON_VACANT,
    SINGLETON_HELD,
    SINGLETON_REQUESTED, /* A switchover waits for a standby to accept it. */
    SINGLETON_LEAVING    /* A standby has accepted, and the holder stops. */
};

struct singleton {
    uint64_t version;    /* Counts the changes. 0 means never used. */
    uint64_t generation; /* Counts how often the role was taken. */
    uint64_t node;       /* The node of the present or last holder. */
    uint64_t instance;   /* This random number is odd for a supervisor. */
    uint64_t renewal;    /* This has the time and the length of the lease. */
    uint64_t successor;  /* The target node of a switchover, or 0 for any. */
    enum singleton_phase phase;
};

/* Returns the holder's own clock when it asked to renew. */
static inline uint64_t singleton_renewed_us(const struct singleton *role)
{
    return role->renewal & ~SINGLETON_SHORT;
}

static inline bool singleton_is_short(const struct singleton *role)
{
    return (role->renewal & SINGLETON_SHORT) != 0;
}

static inline uint64_t singleton_lease_us(const struct singleton *role)
{
    return singleton_is_short(role) ? SINGLETON_SHORT_LEASE_US
                                    : SINGLETON_LEASE_US;
}

/* Returns false if the role was never taken, or has been retired. */
static inline bool singleton_is_used(const struct singleton *role)
{
    return role->node != 0;
}

/* A restore holds the role with an even instance, and runs no program. */
static inline uint64_t singleton_pause_instance(uint64_t token)
{
    return token << 1;
}

static inline bool singleton_is_paused(const struct singleton *role)
{
    return role->phase != SINGLETON_VACANT && role->instance % 2 == 0;
}

/* Identifies one run of a singleton's program by the database that had the role
 * at its start. For any other program, both fields are zero. */
struct singleton_instance {
    struct uuid db;
    uint64_t generation;
};

struct entry_singleton {
    struct uuid db;
    struct singleton role; /* Accepted if its version is the next one. */
};

struct buf;
struct unpack;

void singleton_pack(struct buf *out, const struct singleton *role);
/* Sets u->err on failure. */
void singleton_unpack(struct unpack *u, struct singleton *role);

/* Appends the entry to `out`. Returns 0 or out->err. */
int entry_encode_singleton(const struct entry_singleton *e, struct buf *out);
/* Decodes the fields after kind and version. Returns 0 or ERR_*. */
int entry_decode_singleton(struct unpack *u, uint32_t fields,
                           struct entry_singleton *e);

#endif
