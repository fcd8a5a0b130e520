/* The part of a database that only node/admin/ can see. */
#ifndef NODE_ADMIN_DB_STATE_H
#define NODE_ADMIN_DB_STATE_H

#include <stdint.h>

/* What monitoring has already reported. */
struct db_admin {
    uint64_t uncounted_txid; /* Earlier commits are counted; 0 at first. */
    bool logged_unhealthy;
    bool writers_blocked; /* This is the result of the last check. */
    /* Programs were seen waiting for the lease from `since_us` to `seen_us`.
     * Neither the txid nor the last released lease changed meanwhile. */
    struct lease_wait {
        uint64_t since_us, seen_us, txid, released;
    } lease_wait;
};

#endif
