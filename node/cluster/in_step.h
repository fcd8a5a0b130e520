/* The node's side of read-your-writes (replication/commit/visibility.h). It
 * decides which copies ask to be waited for, and carries the records. */
#ifndef NODE_CLUSTER_IN_STEP_H
#define NODE_CLUSTER_IN_STEP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/list.h"

struct conditions;
struct database;
struct node;
struct visible;

struct in_step_peer {
    uint64_t id;            /* 0 if the entry is free. */
    uint64_t near_until_us; /* The peer counts as nearby until then. */
    bool near;
    bool expelled;  /* One of its copies was expelled in this turn. */
    struct buf out; /* The records of this turn. */
};

/* Part of struct node. */
struct in_step {
    /* A database with any state is in one of these lists. It is a `reader` if
     * its copy is in use here, and otherwise has peers to wait for. */
    struct list readers, writers;
    struct in_step_peer peers[NODES_MAX];
    bool eager;   /* The peers were told that this node has readers. */
    bool queued;  /* Some peer has records to be sent. */
    bool standby; /* No connected application can run on this host now. */
};

void in_step_init(struct node *n);
void in_step_close(struct node *n);

/* Call after every step of a database, also of one that is leaving. */
void in_step_database(struct node *n, struct database *db);
/* Sends the records of this turn, in one packet for each peer. */
void in_step_flush(struct node *n);
/* Call once a second. */
void in_step_tick(struct node *n);

void in_step_link(struct node *n, uint64_t peer, bool up);
/* Handles MESSAGE_VISIBLE. */
void in_step_receive(struct node *n, uint64_t peer, const void *payload,
                     size_t len);
/* Implements db_env.send_visible. */
void in_step_send(void *data, uint64_t to, const struct visible *record);

/* Reports the local copies that are out of step. */
void in_step_conditions(const struct node *n, struct conditions *found);

#endif
