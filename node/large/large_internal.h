/* What the files of node/large/ share. */
#ifndef NODE_LARGE_LARGE_INTERNAL_H
#define NODE_LARGE_LARGE_INTERNAL_H

#include "node/large/large.h"
#include "node/large/parts_file.h"
#include "replication/database.h"

/* Reports come once a second, and are out of date after this time. */
#define REPORT_VALID_US UINT64_C(3000000)
/* Neither a program nor a peer may send more while so much awaits the disk. */
#define QUEUE_BYTES_MAX (16u << 20)

struct peer_progress {
    uint64_t node, bytes, heard_us, grown_us;
    enum parts_state state;
    bool lacks_space;
};

/* This node's copy of one parts file.
 *
 *   WRITING --synced--> COMPLETE
 *      |                   |
 *      +----> FAILED <-----+      The file is deleted in these two states. The
 *      +----> ABORTED <----+      record stays for a while, to be reported. */
struct large_txn {
    struct list link; /* in node->large_txns */
    struct node *node;
    struct parts_file file;
    enum parts_state state;
    int error;         /* This is the cause of PARTS_FAILED. */
    unsigned jobs;     /* So many jobs on the pool use the file. */
    bool is_writing;   /* One of them writes. */
    bool has_file;     /* The file may exist. */
    struct list queue; /* These chunks await the next write. */
    uint64_t received; /* This many bytes were queued so far, */
    uint64_t stored;   /* and this many of them were written. */
    bool is_sealed;    /* Nothing more will be queued. */
    uint64_t bytes;    /* Peers may read the file up to here. */
    uint64_t apply_bytes;
    bool lacks_space; /* The database's disk has less than `apply_bytes`. */
    /* The file was last needed then: it grew, was offered or was read. */
    uint64_t used_us;

    /* loading.c uses these. */
    struct payload *mapping; /* It is NULL until the file is loaded. */
    bool is_loading;
    uint64_t retry_us; /* After a failure, the next load waits until then. */

    /* copying.c asks this node for the bytes. */
    struct {
        uint64_t node, bytes, size, heard_us; /* as in its last report */
        uint64_t asked_us;                    /* It is 0 without a request. */
        uint32_t ask_bytes;
    } source;

    /* proposer.c uses this while the node has the proposal, else it is NULL. */
    struct proposer {
        struct peer_progress peers[NODES_MAX];
        unsigned n_peers;
        uint64_t advanced_us; /* The local file last grew then. */
    } * proposer;
};

static inline uint64_t large_now(const struct large_txn *t)
{
    return t->node->env.now_us(t->node);
}

/* No job may begin once the node has left the cluster for its stop. */
static inline bool large_may_work(const struct node *n)
{
    return n->groups != NULL && !n->sessions_closed;
}

static inline bool large_has_ended(const struct large_txn *t)
{
    return t->state == PARTS_FAILED || t->state == PARTS_ABORTED;
}

/* ---- files.c ---- */
struct large_txn *large_new(struct node *n, const struct parts_id *id);
/* Returns NULL if the node has no record of that file. */
struct large_txn *large_find(const struct node *n, const struct parts_id *id);
/* Queues a part, or bytes of another node's file. It takes the reference. */
void large_append(struct large_txn *t, struct payload *bytes, bool is_part);
/* Completes the file when the queue has been written. */
void large_seal(struct large_txn *t);
/* Ends the file with PARTS_FAILED and that error, or with PARTS_ABORTED. */
void large_fail(struct large_txn *t, int error);
void large_abort(struct large_txn *t);
/* Deletes the file, unless something still reads or writes it. Returns true if
 * it is gone. */
bool large_delete_file(struct large_txn *t);
/* The file must be gone. */
void large_free(struct large_txn *t);
/* Tells all members how far the file has come. */
void large_report(const struct large_txn *t);
/* Requests the next bytes from the source, if that is possible now. */
void large_ask(struct large_txn *t);
/* Wakes the local database of the transaction, if there is one. */
void large_wake(const struct large_txn *t);
/* Returns the pending transaction that `id` names, and sets its database in
 * *owner. Returns NULL if there is none. */
const struct pending *large_pending(const struct node *n,
                                    const struct parts_id *id,
                                    struct database **owner);

/* ---- proposer.c ---- */
void large_note_progress(struct large_txn *t, uint64_t peer,
                         const struct parts_message *m);

#endif
