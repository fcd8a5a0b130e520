/* Group commit: while a transaction waits for the quorum, the next writers of
 * this node build theirs upon it, and all share one round trip and one sync.
 *
 *   has the slot   write, propose ..................... publish
 *   chained            TURN: write, propose ................... answered
 *   chained                          TURN: write, propose ..... answered
 *   the node                                     send [1 2 3]  append 2 and 3
 *
 * A chained session does not hold the write lock, and touches no file. It reads
 * the local file overlaid with the pages of its predecessors
 * (vfs/chain/guest_view.h), and is answered when the applier has appended its
 * transaction, as if another node had made it. So the file never holds what is
 * not committed, and there is nothing to undo when a chain breaks or a process
 * dies.
 *
 * Each transaction is a separate entry, whose base is the position after its
 * predecessor. That position is a hash over the predecessor's token:
 * compare-and-swap accepts a transaction only directly after the transaction
 * that it has read.
 *
 * The node offers each turn, or lets the writers pass it on (chain_direct.c).
 * Either way, a writer reads the pages from the chain buffer. A session that
 * lacks the buffer waits for the write lock instead.
 *
 * A chain is at most CHAIN_LENGTH_MAX transactions ahead of the file.
 *
 * A chain ends for a checkpoint, when another node wants the lease, when the
 * next session in the queue cannot take part, and with a transaction that is
 * large, makes the database smaller or changes its schema. */
#ifndef REPLICATION_CHAIN_H
#define REPLICATION_CHAIN_H

#include "base/list.h"
#include "replication/commit/overlay.h"

struct database;
struct proposal;
struct session;

struct chain_direct {
    struct chain_buffer *buffer; /* It is NULL until a session needs it. */
    int fd;                      /* db_env.new_chain_buffer owns this field. */
    uint32_t page_size;
    uint32_t records; /* This counts the records received or seeded. */
    bool current;     /* The last record is the chain's last transaction. */
    bool running;     /* There may be turns that the node has not seen. */
    bool receiving;   /* chain_receive is proposing records. */
    bool has_checked_file; /* This chain_receive has checked the file. */
    /* This is when the last record arrived, or 0 if the same session wrote the
     * transaction before it. */
    uint64_t contended_us;
};

struct chain {
    struct list proposals; /* The unanswered proposals after db->proposal. */
    /* The session that has or is offered the turn, or NULL. */
    struct session *writer;
    uint64_t ticket; /* The ticket of that offer. */
    unsigned length;
    bool open; /* Another transaction may extend the chain. */
    /* the last transaction, and the database after it: */
    struct uuid db;
    struct token token;
    struct position position;
    uint32_t db_pages;
    /* `pages` holds what the chain wrote after `sure_txid`. It is valid only on
     * top of a file that has reached that txid. */
    struct overlay pages;
    uint64_t sure_txid;
    struct chain_direct direct;
};

/* ---- chain.c ---- */
/* Returns true if no session writes in the chain or waits for an answer. */
bool chain_is_idle(const struct database *db);
/* Clears the turn word, which sends the sessions that wait on it to the node's
 * queue. */
void chain_stop_passing(struct database *db);
/* Restarts an idle chain from the current state of the file. */
void chain_begin(struct database *db);
/* Lets the next writer build on `p`, all of which arrived in the message
 * `m`. */
void chain_extend(struct database *db, const struct proposal *p,
                  const struct session_propose *m);
/* Returns true if the shard's database is at `base`, or if this node's
 * proposals may take it there. */
bool chain_leads_to(const struct database *db, const struct position *base);
/* Returns true while a chained transaction is being written. The loop may then
 * need db->checksum at any moment, so no job may change it. */
bool chain_is_written(const struct database *db);
/* The checksum of the database after `p`, which has all its pages. */
uint64_t chain_checksum(const struct database *db, const struct proposal *p,
                        uint32_t db_pages);
/* Learn whether the turn that was offered has been taken. */
void chain_look(struct database *db);
/* Takes an offer back, and puts its session first in the queue. It also closes
 * the turn word. Returns false if there is no offer, or it has been taken. */
bool chain_withdraw(struct database *db);

/* ---- chain_turns.c ---- */
/* Offers the next turn, expires an old offer, and clears an idle chain. */
void chain_step(struct database *db);
/* `s` has released the write lock, and continues as the writer of a new
 * chain. */
void chain_enter(struct session *s);
/* Removes `s` from the chain, so that it neither writes nor awaits an answer.
 * If `gone` is set, its program may not know that yet. */
void chain_leave(struct session *s, bool gone);

/* ---- chain_direct.c ---- */
/* Proposes the new records, and learns which session has the turn. Each step
 * and each read from a session begins with this call. */
void chain_receive(struct database *db);
/* Creates the chain buffer if there is none. Returns false if that fails. */
bool direct_prepare(struct database *db);
/* Offers the turn to chain.writer through the turn word. */
void direct_invite(struct database *db, struct session *s);
/* Opens or closes the turn word. `may_go_on` is true if another transaction may
 * begin, and `on_its_way` if one is waiting for its commit. */
void direct_step(struct database *db, bool may_go_on, bool on_its_way);
/* The writer's turn ends without a record. */
void direct_end_turn(struct session *s, bool gone);
/* Ends all turns at once, and frees the buffer. */
void direct_close(struct database *db);

#endif
