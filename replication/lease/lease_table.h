/* Leases on the leader of a group: which node may write which database.
 *
 * Two promises, of which the second is the longer one:
 *
 * - Valid: what its holder reads is fresh. The holder counts this from when it
 *   asked, by its own clock; the table a little longer by its own. It ends
 *   where the proof ends that this node still leads (leader_proof.h), hence a
 * new leader lets what was valid run out, or takes the table of the one before
 *   over, before it grants anything.
 * - Held: nobody else writes. A holder that is silent may be in the middle of a
 *   transaction, so it holds its lease until it gives it back, or says that it
 *   lives without asking for it again (lease_table_alive), or its connection is
 *   closed and the lease is no longer valid. Hence a new leader grants nothing
 *   that may be held before all who may hold something have said so (`known`).
 *
 * FIFO between nodes. Sticky: a holder is granted again whenever it asks; when
 * another one asks it is told, and has the time it needs to end its transaction
 * (and its own quantum) before it releases. In memory only.
 *
 *   FREE --ask--> HELD --ask by another--> HELD, recalled
 *    ^             |                          |
 *    +--release----+----- release, or lost ---+--> next in the queue: HELD
 *
 * A grant is marked "in doubt" (handover.h) unless the table knows that every
 * earlier holder released the lease with no transaction outstanding. If the
 * last holder named the txid of its outstanding transaction, the grant names it
 * too.
 *
 * Pure: messages leave through `send`, which may not call back in. */
#ifndef REPLICATION_LEASE_TABLE_H
#define REPLICATION_LEASE_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/hash_table.h"
#include "base/limits.h"
#include "base/list.h"
#include "wire/node_message.h"

/* How long after a promise of `us`, made by another clock, it is over for sure:
 * clocks may differ by an eighth. */
static inline uint64_t lease_outlived_us(uint64_t us)
{
    return us + us / 8;
}

/* `kind` is MESSAGE_LEASE_GRANT or MESSAGE_LEASE_RECALL; of `l`, the database,
 * epoch, stamp and validity are filled in. */
typedef void (*lease_send)(void *data, uint64_t node, enum message_kind kind,
                           struct lease_message *l);

struct lease_table {
    struct list leases;
    struct hash_table by_db;
    struct list busy; /* Every lease that is held or wanted is in this list. */
    uint64_t term;
    uint64_t opens_us;  /* nothing is granted before */
    bool closed;        /* nothing is granted any more in this term */
    bool known;         /* whatever anybody holds is in here */
    bool heard_all;     /* Every writing node has answered in this term. */
    bool in_doubt;      /* This applies to each database without an entry. */
    uint64_t epoch;     /* of the last grant */
    uint64_t handovers; /* from one node to another */
    uint64_t leaving;   /* is granted nothing new, */
    uint64_t leaving_until_us;
    void *data;
    lease_send send;
};

void lease_table_init(struct lease_table *t, void *data, lease_send send);

/* Forget everything. Also frees. */
void lease_table_clear(struct lease_table *t);

/* Frees the lease of each database that does not exist now, did not exist at
 * the previous call, and was not asked for in between. */
void lease_table_sweep(struct lease_table *t,
                       bool (*exists)(void *data, const struct uuid *db));

/* Newly the leader: all before is forgotten, and nothing is granted before
 * `opens_us`; before `known` is set, only what its holder asks for again. Every
 * lease is in doubt until a table is taken over or `in_doubt` is cleared. */
void lease_table_begin(struct lease_table *t, uint64_t term, uint64_t opens_us);

/* No longer the leader. What is held stays known, to be handed over. */
void lease_table_close(struct lease_table *t);

/* The leader again, in the same term: leadership was to move, and did not. */
void lease_table_reopen(struct lease_table *t);

bool lease_table_is_open(const struct lease_table *t, uint64_t now_us);

/* A node wants the lease of l->db, or wants to keep it: l->epoch is that of its
 * lease, if it has one, perhaps from a leader before. The caller sets l->us:
 * how long a lease the request itself justifies, or 0. Returns 0 or -ENOMEM. */
int lease_table_ask(struct lease_table *t, uint64_t node,
                    const struct lease_message *l, uint64_t now_us);

/* Ignored unless `node` holds l->epoch of l->db. */
void lease_table_release(struct lease_table *t, uint64_t node,
                         const struct lease_message *l);

/* The node says that it lives, to who asked at `since_us`. It has asked before
 * for all that it uses and that had run out by then; what was still valid it
 * may use without a word, however late its answer comes. */
void lease_table_alive(struct lease_table *t, uint64_t node, uint64_t since_us);

/* The node is to leave the group, and would not learn what becomes of a
 * transaction that it has begun. So it is asked to give back what it holds, and
 * granted nothing else for a second: another one may come with its number.
 * True: it holds nothing. */
bool lease_table_leaves(struct lease_table *t, uint64_t node, uint64_t now_us);

/* The link to a node is gone: it asks again. What it holds runs out. */
void lease_table_drop(struct lease_table *t, uint64_t node);

/* The same for every holder that is not there: of what was taken over, some may
 * have gone before, and no link to them is lost any more. */
void lease_table_drop_absent(struct lease_table *t,
                             bool (*is_there)(void *data, uint64_t node));

/* Does anybody wait for what is not valid (any more), be it to let its holder
 * leave? */
bool lease_table_waits(const struct lease_table *t, uint64_t now_us);

/* Grants what can be granted, for `valid_us` or what the request justifies. */
void lease_table_step(struct lease_table *t, uint64_t now_us,
                      uint64_t valid_us);

/* To the leader of the next term: close, and write what is held to *out, as the
 * payload of a MESSAGE_LEASE_TABLE. Returns 0, or < 0 when there is no room, or
 * ERR_NOT_LEADER when this table does not know of all leases itself. */
int lease_table_hand_over(struct lease_table *t, uint64_t term, uint64_t now_us,
                          struct buf *out);

/* From the leader of the term before: open at once, with what is held. Returns
 * 0, or < 0 when it is malformed or not for this term. */
int lease_table_take_over(struct lease_table *t, const void *bytes, size_t len,
                          uint64_t now_us);

/* 0 = nobody. */
uint64_t lease_table_holder(const struct lease_table *t, const struct uuid *db,
                            uint64_t now_us);

#endif
