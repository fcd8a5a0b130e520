/* Members and groups as a node sees them now, for people and their tools.
 *
 * consensus/view.h fills them, the node adds what only it knows, and the pane
 * shows them. Texts are borrowed until the loop goes on. */
#ifndef BASE_STATUS_H
#define BASE_STATUS_H

#include <stdbool.h>
#include <stdint.h>

/* A member of the cluster, this node included. */
struct peer_status {
    uint64_t id;
    const char *address;
    bool self, replica, connected;
    bool witness, never_leads, write_through; /* The member has said so. */
    uint64_t round_trip_us;                   /* It is 0 if unknown. */
    bool leaving; /* being taken out of the cluster */
    bool heard;   /* ever */
    uint64_t silent_ms;
    const char *refused; /* why it refuses this node, or "" */
    const char *secured; /* "psk", "certificate", "no"; "": not connected */
    const char *version; /* of its program; "": it has told none */
    uint64_t sent_bytes, received_bytes;
};

struct group_status {
    unsigned number;
    uint64_t leader;    /* 0: none known */
    uint64_t preferred; /* where leadership belongs */
    bool by_hand;       /* it was moved there */
    const char *role;   /* of this node in it */
    bool quorum;        /* it can commit now, as far as is seen from here */
    uint64_t term, commit, applied, last;
    uint64_t log_entries, log_bytes;
    uint64_t leader_changes, lease_handovers; /* counted by the node */
};

#endif
