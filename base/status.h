/* A node's current view of the members and shards, for operators and tools.
 *
 * consensus/view.h fills these structs, the node adds its own fields, and the
 * control pane shows them. Strings are borrowed until control returns to the
 * loop. */
#ifndef BASE_STATUS_H
#define BASE_STATUS_H

#include <stdint.h>

/* A refusal has only a text. Every release puts these words in the one that it
 * sends to a removed node. */
#define REFUSAL_REMOVED "was removed from this cluster"

/* A member with a shorter round trip counts as nearby. */
#define NEAR_ROUND_TRIP_US 5000u

/* A member of the cluster, this node included. */
struct peer_status {
    uint64_t id;
    const char *address;
    bool self, replica, connected;
    bool witness, never_leads, write_through; /* As reported by the member. */
    uint64_t round_trip_us;                   /* It is 0 if unknown. */
    bool leaving;                             /* The member is being removed. */
    bool heard; /* The member has been heard from at least once. */
    uint64_t silent_ms;
    const char *refused; /* why it refuses this node, or "" */
    const char *too_old; /* Its version if that is too old, or "". */
    const char *secured; /* "psk", "certificate", "no"; "": not connected */
    const char *version; /* The member's version, or "" if not reported. */
    uint64_t sent_bytes, received_bytes;
};

struct group_status {
    unsigned number;
    uint64_t leader;    /* 0: none known */
    uint64_t preferred; /* The node that should lead. */
    bool by_hand;       /* Leadership was moved there manually. */
    const char *role;   /* This node's role in the shard. */
    bool quorum;        /* The shard can commit, as far as this node knows. */
    /* These count the shard's configuration, which can lag behind the roles
     * that were requested. Both are 0 until this node has a configuration. */
    unsigned voters, connected_voters;
    uint64_t term, commit, applied, last;
    uint64_t log_entries, log_bytes;
    uint64_t leader_changes, lease_handovers; /* counted by the node */
};

#endif
