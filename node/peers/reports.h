/* What the members tell each other about their files, for each shard.
 *
 * A node has one record of each kind for each database. It sends the records
 * that have changed, with a digest of all of them. A peer whose digest then
 * differs asks for the whole list.
 *
 * The last list of a peer stays valid while the peer is down, but not after
 * its removal, because its id may return with an empty disk. */
#ifndef NODE_PEERS_REPORTS_H
#define NODE_PEERS_REPORTS_H

#include "wire/report_list.h"

struct node;

/* The digests are repeated this often. */
#define REPORTS_AGAIN_US 10000000u

enum report_kind {
    REPORT_COPIES,  /* wire/copies.h */
    REPORT_DURABLE, /* wire/durable.h */
    REPORT_KINDS
};

struct peer_reports {
    struct peer_reports *next;
    uint64_t node;
    bool has[REPORT_KINDS]; /* A whole list of this kind has arrived. */
    struct report_list lists[REPORT_KINDS];
    bool was_away;       /* It has been disconnected since its first report. */
    uint64_t awaited_us; /* reports_awaited_us() was first called then; or 0. */
};

struct shard_reports {
    struct report_list own[REPORT_KINDS];
    struct report_list unsent[REPORT_KINDS]; /* These uuids have changed. */
    struct peer_reports *peers;
    /* These databases are reviewed in the next tick (node/transfer/copies.c).
     */
    struct report_list marked;
    uint64_t repeated_us; /* The digests were last sent at this time. */
    unsigned repeats;     /* They have been sent this many times. */
    uint64_t members;     /* This is a hash of the members at the last tick. */
    struct report_list unhosted;    /* See copies_note_unhosted. */
    struct report_list one_copy;    /* node/transfer/copies.c owns this set. */
    struct report_list single_copy; /* node/copy/redundancy.c owns this set. */
};

struct shard_reports *reports_new(void);
void reports_free(struct shard_reports *r);

/* Marks one database, or all that the shard has or had, for review in the next
 * tick. */
void reports_mark(struct node *n, unsigned shard, const struct uuid *db);
void reports_mark_all(struct node *n, unsigned shard);

/* Sets this node's record, or removes it if `record` is empty. */
void reports_set(struct node *n, unsigned shard, enum report_kind kind,
                 const struct uuid *db, const struct buf *record);
/* Sends what has changed. With `repeat`, the digest is sent in any case,
 * though less often between replicas. */
void reports_send(struct node *n, unsigned shard, enum report_kind kind,
                  bool repeat);

/* Returns NULL if the member has reported nothing about this shard. */
struct peer_reports *reports_of(const struct node *n, unsigned shard,
                                uint64_t member);

/* Returns how long this node has waited for the member to report the databases
 * that it hosts. The first call begins the wait. */
uint64_t reports_awaited_us(struct node *n, unsigned shard, uint64_t member);

/* Discards everything that the member has reported, in all shards. */
void reports_forget(struct node *n, uint64_t member);

/* Handles MESSAGE_COPIES, MESSAGE_DURABLE, MESSAGE_REPORT_CHANGES and
 * MESSAGE_REPORT_ASK. Adds the databases whose records have changed to
 * `changed`, and returns the kind of those records. */
enum report_kind reports_receive(struct node *n, uint64_t peer, unsigned shard,
                                 uint8_t message, const struct buf *payload,
                                 struct report_list *changed);

#endif
