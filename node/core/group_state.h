/* What the node keeps for one shard: its state machine and its leases. */
#ifndef NODE_CORE_GROUP_STATE_H
#define NODE_CORE_GROUP_STATE_H

#include "node/node.h"
#include "replication/fsm/state_machine.h"
#include "replication/lease/leader_proof.h"
#include "replication/lease/lease_table.h"
#include "replication/lease/promises.h"

struct group_state {
    struct node *node;
    unsigned group;
    struct machine machine;
    struct machine_events events;
    struct lease_table leases; /* used while this node leads */
    struct leader_proof proof;
    struct promises promises;
    struct read_index *read; /* sessions/read_index.h */
    uint64_t former;         /* the last leader but this node; 0: none known */
    uint64_t taking_us;      /* when it was last asked for its leases */
    bool caught_up;
    bool forgetting; /* before_forgetting.c */
    struct compaction {
        unsigned syncing;   /* So many files are being synced. */
        bool report_due;    /* A file was synced since the last report. */
        uint64_t log_bytes; /* The size of all logs when its snapshot began. */
    } compaction;           /* before_forgetting.c */
    struct {
        uint64_t number, since_us; /* of the move that was seen last */
        uint64_t sent_us, held_us; /* what was said last */
        bool ending;
        uint64_t pause_us, shards_us; /* not before; said last (shards.c) */
    } move;                           /* move.c */
    struct {
        uint64_t seen, seen_us; /* It was first needed, or confirmed, then. */
        bool is_confirmed;      /* All shards have been read since. */
        uint64_t due_us;        /* The first epoch may be proposed again. */
    } epoch;                    /* singleton_fence.c */
    struct shard_reports *reports; /* peers/reports.h */
    struct list known_positions;
    struct hash_table known_by_uuid; /* The index of that list. */
    struct list unread;              /* replication/copy/log_tail.h */
    uint64_t last_leader;            /* As last reported; 0 for none. */
    uint64_t leader_changes;         /* new leaders, as seen here */
    uint64_t leader_changed_us;      /* The last of them was seen then. */
};

#endif
