/* The archiver's state of each database in the cluster, hosted here or not. */
#ifndef NODE_ARCHIVE_TRACKED_H
#define NODE_ARCHIVE_TRACKED_H

#include "archive/index.h"
#include "node/archive/permissions.h"
#include "node/archive/schedule.h"
#include "node/archive/stamps.h"
#include "node/archive/states.h"
#include "node/node.h"
#include "replication/fsm/state_machine.h"
#include "wire/archived.h"

struct archiver;

#define LOST_NAMES_MAX 8u

/* A name that a database has lost by a rename. */
struct lost_name {
    uint64_t hash;       /* hash_text() of the name. */
    int64_t earliest_ms; /* The earliest possible time of the rename. */
};

struct tracked {
    struct list link;
    struct hash_link by_uuid;
    struct uuid uuid;

    /* tracked.c takes these fields from the logs. An `earliest_ms` of 0 is
     * unknown, and an `ms` of 0 means that the event has not happened. */
    char name[DB_NAME_MAX + 1];
    uint64_t txid;
    uint32_t pages;
    int64_t changed_ms;      /* When the node applied `txid`. */
    struct index_time began; /* When the database first had a page. */
    struct index_time dropped;
    int64_t renamed_ms; /* When the node applied the last rename. */
    /* Newest first. A record that the node has yet to read may have any. */
    struct lost_name lost_names[LOST_NAMES_MAX];
    /* The name and checksum at the enrollment; "" if the node missed that. */
    char first_name[DB_NAME_MAX + 1];
    uint64_t first_checksum;
    /* The drop came from the log, so the node has seen all commits. */
    bool has_last_commit;
    /* Until this time, a drop waits for the database that takes its name. */
    uint64_t successor_us;
    struct stamps stamps;
    struct states states;

    /* rows.c: the database's ROW_CURRENT in indexer.table, or NULL. */
    struct index_row *row;
    struct permissions permissions;

    /* events.c takes these fields from the peers' reports. Bit i of `offering`
     * means that archiver.peers[i] offers to archive the database, and bit i of
     * `good` that its offer is OFFER_GOOD. */
    uint64_t offering, good;
    /* The earliest time at which a peer saw a commit after `peer_point`. */
    uint64_t peer_point;
    int64_t peer_since_ms;
    /* A state that a peer has read in the index while this node could not. It
     * is newer than `row`, and is zeroed when the table changes. */
    struct archived_state peer_state;

    /* backlog.c derives these fields. */
    enum archive_offer offer; /* The offer that the peers have received. */
    bool is_hosted;           /* The local copy has been ready, and remains. */
    struct list behind_link;  /* In archiver.behind, or in no list. */
    uint64_t behind_since_us;
    uint64_t reviewed_point; /* The row's point at the last review. */

    /* These fields request and describe the next upload. */
    uint64_t due_us;      /* The earliest time for it. */
    uint64_t overdue_us;  /* When to remind the peer that is responsible. */
    uint64_t urgent;      /* This node archives the txids below it at once. */
    uint64_t files_below; /* Other uploads wait for these (files_order.h). */
    bool wants_full;      /* The next file must be a full one. */
    bool checks_pages; /* A full file has failed its checksum: find the page. */
    bool is_deferred;  /* The file is large, and waits for another one. */
    bool is_confirmed; /* This node has seen that the newest file exists. */
    bool overwrites;   /* A stray file has the key of the next file. */
    uint64_t failed_us; /* When the last attempt failed, or 0. */
    /* At most one of these two is set. `stored` is owned. */
    struct upload *upload;
    struct stored_file *stored;

    /* These fields describe the background uploads (upload.c). */
    uint64_t background_us;  /* The earliest time for the next one. */
    struct major_file major; /* The last result, until a record has it. */
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define TRACKED_AFTER(head, at, member) \
    ((at)->next == (head) ? NULL        \
                          : LIST_ENTRY((at)->next, struct tracked, member))
/* The body may remove `t` from the list. */
#define TRACKED_LOOP(t, head, member)                                      \
    for (struct tracked *t = TRACKED_AFTER(head, head, member), *t##_next; \
         t != NULL &&                                                      \
         (t##_next = TRACKED_AFTER(head, &t->member, member), true);       \
         t = t##_next)
#define for_each_tracked(t, a) TRACKED_LOOP(t, &(a)->tracked, link)
#define for_each_behind(t, a) TRACKED_LOOP(t, &(a)->behind, behind_link)
/* NOLINTEND(bugprone-macro-parentheses) */

/* The time from the loss of a shard's leader until shortly after the next
 * election. The node may then apply entries that were committed long before. */
struct leader_gap {
    int64_t began_ms;
    uint64_t end_us; /* UINT64_MAX while the node knows no leader. */
};

/* Returns NULL if the node has seen no such database. */
struct tracked *tracked_find(const struct archiver *a, const struct uuid *uuid);
/* Takes the name and the position of `m`, and begins to track a new database.
 * `accept` is the transaction that led to that position, or NULL. */
struct tracked *tracked_update(struct archiver *a, const struct group_state *g,
                               const struct machine_db *m,
                               const struct machine_accept *accept);
/* `is_logged` is false if the node has inferred the drop from a snapshot. */
void tracked_drop(struct archiver *a, const struct group_state *g,
                  const struct machine_db *m, bool is_logged);
/* `leader` is 0 if the node knows no leader of the shard. */
void tracked_note_leader(struct archiver *a, const struct group_state *g,
                         uint64_t leader);
/* The database must have no upload, and must not be in the backlog. */
void tracked_free(struct archiver *a, struct tracked *t);

/* Returns true if the node has applied all that the record's writers had. */
bool tracked_have_reached(const struct archiver *a,
                          const struct index_header *h);
/* Returns the time before which the node has seen the entries of all shards. */
int64_t tracked_known_until_ms(const struct archiver *a);

/* Returns the period from the loss of the row's name to the last rename, or
 * zeros if it is unknown. The index does not get the names in between. */
struct index_time tracked_renamed(const struct tracked *t,
                                  const struct index_row *row);

/* Returns true if `row`, which may be NULL, lacks the state `txid`. */
bool row_lacks(const struct index_row *row, uint64_t txid);
/* Returns the newest state of `row`, or zeros for NULL. */
struct archived_state row_newest_state(const struct index_row *row);
/* Returns the newest archived state, according to the row or to a peer. */
struct archived_state tracked_archived(const struct tracked *t);

/* Returns the exact time of the first change that `row` lacks, INT64_MAX if it
 * lacks none, or 0 if this node did not see that change arrive. */
int64_t tracked_seen_since(const struct tracked *t,
                           const struct index_row *row);
/* Returns the earliest possible time of a commit that `row` lacks and that this
 * node has not seen. */
int64_t tracked_unseen_since(const struct archiver *a,
                             const struct index_row *row);
/* Returns the best bound for the first change that `row` lacks, from the row,
 * the peers and the two functions above. It is INT64_MAX if there is none. */
int64_t tracked_since(const struct archiver *a, const struct tracked *t,
                      const struct index_row *row);

#endif
