/* The sessions of a database, and the transactions that they have proposed. */
#ifndef REPLICATION_SESSION_H
#define REPLICATION_SESSION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/payload.h"
#include "wire/session.h"

struct database;

/* A session's turn at the write slot:
 *
 *   NONE --LOCK--> WAITING --PARK--> PARKED --turn--> OFFERED --LOCK--+
 *     ^               |                                  |            |
 *     |               +--------------- turn -------------|--> OWNED <-+
 *     |                                                  |      |
 *     +--- offer over -----------------------------------+      | PROPOSE
 *     +--- UNLOCK -- COMMITTING <-- accepted -- PROPOSING <-----+
 *     ^                                                         |
 *     +--- the node takes the slot back --- KEEPING <-----------+
 *
 * And in a chain (chain.h), without the slot:
 *
 *   WAITING, PARKED --CHAIN--> INVITED --> OWNED --> PROPOSING --answer--> NONE
 */
enum turn {
    TURN_NONE,
    TURN_WAITING,
    TURN_PARKED,
    TURN_OFFERED,
    TURN_INVITED,
    TURN_OWNED,      /* has the slot, may be writing frames */
    TURN_PROPOSING,  /* parts or all of its transaction are here */
    TURN_COMMITTING, /* told COMMITTED, is publishing */
    TURN_KEEPING     /* has left the slot and may take it again unasked */
};

/* One open database handle of an application. */
struct session {
    struct list link; /* in db->sessions */
    struct list wait; /* in db->waiters while WAITING, PARKED or OFFERED */
    struct database *db;
    uint64_t id;
    enum turn turn;
    bool welcomed;
    bool chains;       /* it can take its turn in a chain */
    bool passes_turns; /* It can use the turn word and the chain buffer. */
    bool local_lock;   /* Its turn is for a checkpoint, and cannot commit. */
    uint64_t dev, inode;
    uint32_t pid;                      /* as the session says, */
    uint32_t seen_pid;                 /* and as this node sees it; or 0 */
    uint64_t since_us;                 /* of the state */
    struct position base;              /* granted */
    uint64_t sequence;                 /* of its last proposal */
    uint64_t confirm_us;               /* when it asked for that; 0: not */
    uint64_t wait_txid, wait_until_us; /* PRAGMA marmot_wait; 0 = none */
    uint64_t wait_from_us;             /* it began; for SESSION_WAIT_NOW */
    /* The program runs under `marmot run -singleton`, as this generation of
     * that database's role. For any other program, both fields are zero. */
    struct {
        struct uuid db;
        uint64_t generation;
    } singleton;
    struct {
        bool wanted;
        struct token token;
        struct position base; /* of one in a chain only the txid */
        bool chained;
        struct session_link link;
        uint64_t since_us; /* The session asked at this time. */
        uint64_t asked_us; /* This belongs to outcome_search(). */
        uint64_t found_us; /* it was found to be committed; 0: not yet */
        uint64_t leader, fenced_us, fenced_txid; /* of the last fence */
        uint64_t fences;                         /* their tokens differ */
    } resume;                                    /* resume.c */
};

/* A transaction that this node is trying to have accepted. It outlives its
 * session when the outcome is not known yet. */
struct proposal {
    bool chained;            /* otherwise it is db->proposal */
    struct list link;        /* in db->chain.proposals */
    struct session *session; /* NULL: nobody waits any more */
    struct token token;
    struct position base;
    struct payload **entries; /* parts, then the ENTRY_TXN; kept to propose
                                 again */
    uint32_t n_entries;
    uint32_t n_received;  /* The session has sent this many parts. */
    uint32_t n_unwritten; /* The node has added this many pages. */
    uint32_t *numbers;    /* of all pages */
    uint64_t *hashes;
    uint32_t n_pages, cap_pages;
    uint32_t db_pages, page_size;
    uint64_t raw_bytes;
    bool complete; /* the ENTRY_TXN is there */
    bool sent;     /* a copy of the ENTRY_TXN left this node */
    bool accepted;
    struct position position; /* after it, if it is accepted */
    uint64_t accepted_us;     /* as learned here */
    bool bad;                 /* refused half-way; the rest is swallowed */
    uint8_t bad_reason;
    bool on_damage; /* a page of it was damaged when the session read it */
    uint64_t since_us, sent_us;
    uint64_t asked_us;    /* This belongs to outcome_search(). */
    uint32_t n_sent;      /* entries proposed in the current round */
    uint64_t sent_leader; /* to whom */
};

/* Where a pointer is returned, NULL says that there is none. */
void session_turn(struct session *s, enum turn next);
void session_refuse(struct session *s, uint8_t reason, const char *text);
/* May a waiting session begin a write transaction? */
bool session_may_begin(const struct database *db);
struct session *session_first_waiting(const struct database *db);
/* Who was given a turn last, and has it still. */
struct session *session_writing(const struct database *db);
bool session_is_chained(const struct session *s);
/* Returns true if the session's program has lost the singleton role. */
bool session_is_deposed(const struct session *s);
/* All proposals in their order; behind NULL comes the first. */
struct proposal *proposal_next(const struct database *db,
                               const struct proposal *p);
struct proposal *proposal_of(const struct session *s);
struct proposal *proposal_find(const struct database *db,
                               const struct token *token);

#endif
