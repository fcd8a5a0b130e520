/* The sessions of a database, and the transactions that they have proposed. */
#ifndef REPLICATION_SESSION_H
#define REPLICATION_SESSION_H

#include <stdint.h>

#include "base/list.h"
#include "base/payload.h"
#include "wire/epoch.h"
#include "wire/session.h"

struct database;
struct large_txn;

#define SESSION_DEPOSED_TEXT \
    "this instance of the program has lost the singleton role, and must exit"
#define SESSION_UNCONFIRMED_TEXT                                               \
    "the node cannot confirm that this program still has its singleton role. " \
    "See marmot status"

/* A session in SQLite's busy handler repeats its request every 0.1 to 0.2 s. */
#define SESSION_SILENT_US 300000u

/* A session's turn at the write lock (the slot):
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
 *   WAITING, PARKED --TURN--> INVITED --> OWNED --> PROPOSING --answer--> NONE
 */
enum turn {
    TURN_NONE,
    TURN_WAITING,
    TURN_PARKED,
    TURN_OFFERED,
    TURN_INVITED,
    TURN_OWNED,      /* It holds the write lock and may be writing frames. */
    TURN_PROPOSING,  /* The node has received all or part of its transaction. */
    TURN_COMMITTING, /* It was sent COMMITTED and is publishing. */
    /* It has released the lock and may retake it without asking. */
    TURN_KEEPING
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
    bool lacks_buffer; /* It cannot map the chain buffer. */
    bool local_lock;   /* Its turn is for a checkpoint, and cannot commit. */
    bool reserves; /* It waits for a reservation, not for the lock itself. */
    /* Its last request for the lock was granted, so a PARK gets no answer. */
    bool was_granted;
    uint64_t dev, inode;
    uint32_t pid;         /* The pid that the session reports. */
    uint32_t seen_pid;    /* The pid that this node sees, or 0. */
    uint64_t since_us;    /* When `turn` last changed. */
    struct position base; /* The position in its grant. */
    struct {
        uint64_t queued_us; /* Its wait for the write lock began; or 0. */
        uint64_t asked_us;  /* It was last known to be waiting. */
        uint64_t taken_us;  /* It last got the lock. */
    } lock;                 /* lock_wait.c */
    uint64_t sequence;      /* The number of its last proposal. */
    uint64_t confirm_us;    /* When it requested slot_confirm(), or 0. */
    uint64_t extended_us;   /* Its proposal is not given up before this time. */
    uint64_t wait_txid, wait_until_us; /* PRAGMA marmot_wait; 0 = none */
    uint64_t wait_from_us; /* When the wait began, for SESSION_WAIT_NOW. */
    struct singleton_instance singleton;
    /* It belongs to the instance, but reopens its files by itself. */
    bool is_helper;
    bool takes_tickets; /* It has sent SESSION_MIRROR. */
    bool
        watches_role; /* It is a supervisor that awaits SESSION_ROLE_CHANGED. */
    struct {
        bool wanted;
        struct token token;
        /* For a chained transaction, only the txid is set. */
        struct position base;
        bool chained;
        struct session_link link;
        uint64_t since_us; /* The session asked at this time. */
        uint64_t asked_us; /* This belongs to outcome_search(). */
        uint64_t found_us; /* When the commit was found, or 0. */
        uint64_t leader, fenced_us, fenced_txid; /* of the last fence */
        uint64_t fences; /* This count gives each fence a distinct token. */
    } resume;            /* resume.c */
};

/* A transaction that this node is trying to have accepted. It outlives its
 * session when the outcome is not known yet. */
struct proposal {
    bool chained;            /* otherwise it is db->proposal */
    struct list link;        /* in db->chain.proposals */
    struct session *session; /* NULL if no session waits any more. */
    struct token token;
    struct position base;
    struct singleton_instance writer; /* As in its session. */
    struct epoch_stamp stamp;         /* The last ENTRY_TXN was sent with it. */
    bool awaits_files;                /* See db_env.await_files. */
    /* The parts and then the ENTRY_TXN, kept so that they can be resent. */
    struct payload **entries;
    uint32_t n_entries;
    uint64_t entry_bytes; /* This is their size. */
    /* A large transaction has its parts here instead, and only the ENTRY_TXN
     * in `entries`. `large_env` then serves it. */
    struct large_txn *large;
    const struct large_env *large_env;
    uint32_t large_parts;
    uint32_t n_received;  /* The session has sent this many parts. */
    uint32_t n_unwritten; /* The node has added this many pages. */
    uint32_t *numbers;    /* The numbers of all its pages. */
    uint64_t *hashes;
    uint32_t n_pages, cap_pages;
    uint32_t db_pages, page_size;
    uint64_t raw_bytes;
    bool complete; /* `entries` includes the ENTRY_TXN. */
    bool sent;     /* a copy of the ENTRY_TXN left this node */
    bool accepted;
    struct position position; /* The resulting position, if accepted. */
    uint64_t accepted_us;     /* When this node saw it accepted. */
    bool bad; /* It was refused midway; further parts are discarded. */
    uint8_t bad_reason;
    bool on_damage; /* One of its pages was corrupt when the session read it. */
    bool lacks_space; /* The disk has no space for the larger database. */
    uint64_t since_us, sent_us;
    uint32_t n_staged;    /* The most parts that the log has had. */
    uint64_t staged_us;   /* When the transaction last advanced, or 0. */
    uint64_t asked_us;    /* This belongs to outcome_search(). */
    uint32_t n_sent;      /* entries proposed in the current round */
    uint64_t sent_leader; /* The leader that they were sent to. */
};

/* The functions below that return a pointer return NULL if nothing matches. */
void session_turn(struct session *s, enum turn next);
/* Removes `s` from the queue, because it has not taken the turn that it was
 * offered. Other sessions that have stopped asking leave the queue with it. */
void session_missed_turn(struct session *s);
void session_refuse(struct session *s, uint8_t reason, const char *text);
/* Returns true if a waiting session may begin a write transaction. */
bool session_may_begin(const struct database *db);
struct session *session_first_waiting(const struct database *db);
/* Returns the chain's writer, or else the holder of the write lock. */
struct session *session_writing(const struct database *db);
bool session_is_chained(const struct session *s);
/* Returns true if the session's program has lost the singleton role. */
bool session_is_deposed(const struct session *s);
/* Iterates over the proposals in order. Pass NULL to get the first. */
struct proposal *proposal_next(const struct database *db,
                               const struct proposal *p);
struct proposal *proposal_of(const struct session *s);
struct proposal *proposal_find(const struct database *db,
                               const struct token *token);

#endif
