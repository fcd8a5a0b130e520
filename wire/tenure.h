/* A *tenure* identifies one unbroken use of a database's name. A follower's
 * token stores the tenure of its name, so it cannot read the next database that
 * gets the name. replication/fsm/state_machine_tenure.c has the rules. */
#ifndef WIRE_TENURE_H
#define WIRE_TENURE_H

#include <stdint.h>

/* Every database has this tenure until its shard enables FEATURE_TENURES, and
 * so does every token of release 1.3.0. No later use of a name gets it. */
#define TENURE_INITIAL UINT64_C(0)
/* A token with this value reads every database that has its name. */
#define TENURE_ANY UINT64_C(1)
/* The name is not in use. No stored token or database has this value. */
#define TENURE_NONE UINT64_C(2)
/* All other tenures have this bit. */
#define TENURE_GENERATED (UINT64_C(1) << 63)

/* Returns true if a database can have this tenure. */
static inline bool tenure_valid(uint64_t tenure)
{
    return tenure == TENURE_INITIAL || (tenure & TENURE_GENERATED) != 0;
}

/* Returns true if a token for `granted` may read a name in tenure `present`. */
static inline bool tenure_grants(uint64_t granted, uint64_t present)
{
    return granted == TENURE_ANY || granted == present;
}

#endif
