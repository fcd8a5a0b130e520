/* Excludes the transactions of earlier lease holders before a lock is granted.
 *
 * A node can lose its lease while one of its transactions is open or on its way
 * to the log: it crashes, is partitioned, or its program is idle for too long.
 * That transaction is in doubt. Compare-and-swap accepts it for as long as the
 * database stays at its base, so it could appear after a later write lock has
 * shown it to be absent.
 *
 * The leader therefore marks a grant as "in doubt" unless the previous holder
 * released the lease with nothing outstanding (lease_table.h). The new holder
 * then grants no lock until the log has accepted one of its own transactions
 * after the grant. No earlier holder can have built on that transaction. If the
 * node has none of its own, it proposes an empty one (fence.h).
 *
 * A holder may also return the lease together with its last proposal, and name
 * the txid that this leads to. The doubt then ends when the database reaches
 * that txid, without a fence. The new holder fences only after it has waited in
 * vain, because the fence would roll back the transaction of a node that may be
 * alive and proposing it again (tests/model/return.pml). */
#ifndef REPLICATION_HANDOVER_H
#define REPLICATION_HANDOVER_H

#include <stdint.h>

struct database;

/* Only handover.c uses these fields. */
struct handover {
    bool in_doubt;
    bool is_requested; /* The node wants the lease only for a fence. */
    bool bounded;      /* The doubt ends at `awaited_txid`. */
    /* No fence is sent before that txid or before `awaited_until_us`. */
    uint64_t awaited_txid, awaited_until_us;
    /* The log has been read up to the grant, and the database was at `txid`. */
    bool marked;
    uint64_t txid;
    /* The last fence was sent to `leader` at `sent_us`, with base `sent_txid`.
     * `leader` is 0 if none was sent. */
    uint64_t leader, sent_us, sent_txid;
};

/* Records that the node has received a grant that is in doubt. `doubt` is the
 * grant's `in_doubt`. */
void handover_begin(struct database *db, uint64_t doubt);

/* While a fence is requested, the node asks for the lease as for a writer. */
void handover_request(struct database *db, bool is_requested);
bool handover_is_requested(const struct database *db);

/* Returns the doubt that a release passes on, as in struct lease_message. */
uint64_t handover_doubt(const struct database *db);

/* Returns true while the previous holder's last transaction is waited for. The
 * database is woken when that wait ends. */
bool handover_is_waiting(struct database *db);

/* Ends the doubt if the log allows it. Call this only while lease_is_good().
 * Returns true if this call ended it. */
bool handover_advance(struct database *db);

/* Returns true while a transaction of an earlier holder can still commit. */
bool handover_in_doubt(const struct database *db);

/* Returns true if no lock may be granted before a fence. A database without
 * content cannot be fenced, so its doubt does not block. */
bool handover_blocks_lock(const struct database *db);

/* Proposes a fence if one is needed and none is on its way. Call this only
 * while lease_is_good() and no local transaction is open or undecided. */
void handover_fence(struct database *db);

/* Returns true if a fence was proposed recently and is still undecided. */
bool handover_is_fencing(const struct database *db);

#endif
