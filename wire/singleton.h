/* The singleton role of a database: which instance of an application may run.
 *
 * The role is a register in the database's shard. ENTRY_SINGLETON replaces it
 * by compare-and-swap on `version`. The supervisors of `marmot run -singleton`
 * decide what to write (shim/run/candidate.h). Pure. */
#ifndef WIRE_SINGLETON_H
#define WIRE_SINGLETON_H

#include <stdbool.h>
#include <stdint.h>

#include "wire/ids.h"

/* A lease ends this long after `renewed_us`. All hosts must use this value. */
#define SINGLETON_LEASE_US 8000000u

enum singleton_phase {
    SINGLETON_VACANT,
    SINGLETON_HELD,
    SINGLETON_REQUESTED, /* A switchover waits for a standby to accept it. */
    SINGLETON_LEAVING    /* A standby has accepted, and the holder stops. */
};

struct singleton {
    uint64_t version;    /* Counts the changes. 0 means never used. */
    uint64_t generation; /* Counts how often the role was taken. */
    uint64_t node;       /* The node of the present or last holder. */
    uint64_t instance;   /* A random number that identifies its supervisor. */
    uint64_t renewed_us; /* The holder's own clock when it asked to renew. */
    uint64_t successor;  /* The target node of a switchover, or 0 for any. */
    uint32_t phase;      /* enum singleton_phase */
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
