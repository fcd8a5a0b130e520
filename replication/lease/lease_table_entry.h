/* What lease_table.c records about one database. */
#ifndef REPLICATION_LEASE_TABLE_ENTRY_H
#define REPLICATION_LEASE_TABLE_ENTRY_H

#include "replication/lease/lease_table.h"

/* The latest request of a node. */
struct ask {
    uint64_t node, stamp;
    uint64_t request;   /* It changes when the node releases or restarts. */
    uint64_t proved_us; /* The request alone justifies a lease this long. */
    bool renews;        /* The node has a lease. */
};

struct lease {
    struct list link, busy;
    struct hash_link by_db;
    struct uuid db;
    uint64_t holder; /* 0 = free */
    uint64_t last;   /* The last node that was granted the lease. */
    uint64_t epoch;  /* of the holder's grant */
    uint64_t until_us;
    bool gone;         /* the holder's connection is closed */
    bool asks;         /* The holder wants to be granted again. */
    bool new_epoch;    /* That grant begins a new epoch. */
    bool inherited;    /* It went back to the former leader with a commit. */
    bool unused;       /* The last sweep did not find its database. */
    uint64_t in_doubt; /* See struct lease_message. */
    struct ask ask;    /* This is the holder's. */
    struct ask queue[NODES_MAX];
    unsigned queued;
};

#endif
