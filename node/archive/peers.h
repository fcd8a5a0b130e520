/* The offers and places that nodes exchange, and the choice of an archiver. */
#ifndef NODE_ARCHIVE_PEERS_H
#define NODE_ARCHIVE_PEERS_H

#include "archive/index.h"
#include "wire/archived.h"

struct archiver;
struct tracked;

/* The first node gets this long to record a change that all nodes see. */
#define PEER_PATIENCE_US 3000000u

/* A connected member. */
struct archive_peer {
    uint64_t id;                /* 0 in an unused entry. */
    struct archive_place place; /* The record that the peer has announced. */
    uint64_t met_us;            /* The time at which it connected. */
    uint64_t moved_us; /* When it last announced one that this node lacked. */
};

/* Returns the node that is to archive the database, or 0 if none can. */
uint64_t peers_archiver_of(const struct archiver *a, const struct tracked *t);
/* Returns true if no working peer with a lower id uses the archive. */
bool peers_is_first(const struct archiver *a);
bool peers_any_failing(const struct archiver *a);
/* Returns true if a peer has announced that record as its own cluster's. */
bool peers_vouch_for(const struct archiver *a, const struct index_header *h);
/* Returns true if a peer has connected within the last second, and has not yet
 * announced its place. A peer without this archive never announces one. */
bool peers_are_awaited(const struct archiver *a);
/* Returns the deepest timeline that a peer uses, or 0. */
uint64_t peers_timeline(const struct archiver *a);
/* Call this after a poll has found no newer record. Notes the peers whose
 * record it should have found, and which therefore use another directory. */
void peers_check_shared(struct archiver *a);

/* Queues this node's offer for all peers. With `asks`, they answer with theirs.
 * `overdue` is a txid whose upload this node has long waited for, or 0. */
void peers_report(struct archiver *a, const struct tracked *t, bool asks,
                  uint64_t overdue);
/* Sends the queued reports, and this node's place if it has changed. */
void peers_send(struct archiver *a);

#endif
