/* One application's session, for guest.c and pages.c. */
#ifndef TESTS_CLUSTER_GUEST_H
#define TESTS_CLUSTER_GUEST_H

#include "replication/commit/session.h"
#include "tests/sim/program.h"
#include "tests/sim/sim.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/db_header.h"

enum guest_state {
    GUEST_IDLE,
    GUEST_RESERVING, /* It waits for a vacant turn in a chain. */
    GUEST_LOCKING,
    GUEST_LOCKING_LOCALLY, /* It wants the lock for a checkpoint only. */
    GUEST_PARKING,
    GUEST_PARKED,
    GUEST_WRITING,
    GUEST_APPENDING, /* It is writing a record into the chain buffer. */
    GUEST_WAITING,
    GUEST_RESUMING, /* the node went away: looks for another one */
    GUEST_PUBLISHING,
    GUEST_LEAVING,
    GUEST_ROLLING_BACK,
    GUEST_CHECKPOINTING
};

/* A socket between a session and its node: both ends hold it, and so does what
 * is on its way. */
struct conn {
    struct session session; /* the node's end */
    struct sim_node *node;
    struct guest *guest;           /* NULL: it has hung up */
    struct supervisor *supervisor; /* It is asking, instead of a guest. */
    bool node_side;                /* the node has not closed it */
    unsigned references;
    uint64_t last_in, last_out; /* when the last message arrives */
};

/* A part of a proposal, as it travels, or the pages of an offer. */
struct guest_part {
    uint32_t number, count, db_pages;
    uint8_t numbers[4 * SIM_PAGES_MAX];
    uint8_t images[SIM_PAGES_MAX * SIM_PAGE];
};

struct guest {
    struct sim_node *node;
    struct conn *conn;
    unsigned number, db;
    bool of_singleton; /* It writes only as a part of `instance`. */
    struct singleton_instance instance;
    uint64_t instance_key;
    enum guest_state state;
    uint64_t step; /* counts states: what waits in an older one is void */
    struct program program;
    struct wal_state published; /* This is the WAL after its last commit. */
    uint64_t seen;              /* This is the checksum of its snapshot. */
    uint64_t tamperings;        /* Its file was intact after so many faults. */
    bool moved;        /* The node has said that the path names another file. */
    uint64_t least;    /* acknowledged when its transaction began, */
    unsigned least_of; /* of this content */
    unsigned content;  /* what it was granted (check_content) */
    uint32_t session;  /* its number: in tokens and in the slot word */
    bool reads;        /* most of its transactions only read */
    bool lives;        /* the lock that says so is held, for that number */
    bool granted;      /* over this connection */
    bool resumed;      /* over another one */
    bool local_lock;   /* It has the lock for a checkpoint only. */
    bool writing;      /* holds the write lock's slot in the -shm */
    bool orphaned;     /* The store was emptied during this transaction. */
    bool dies;         /* after publishing */
    unsigned asked;    /* transactions to be made while all is calm */
    uint64_t commits, attempts;
    uint64_t back_off_us; /* It grows with each refusal of the write lock. */
    uint64_t deadline_us; /* for the answer to its commit, or a vacant turn */
    struct token token;
    struct position base;
    struct file_state next; /* the file after its transaction */
    uint32_t changed[SIM_PAGES_MAX];
    uint32_t n_changed;
    bool has_unwritten;         /* `changed` lacks some of the new pages. */
    bool has_asked;             /* for the lock, since it last had it */
    bool declined;              /* a turn in a chain, since then */
    bool holding;               /* It waits for the answer to CONFIRM. */
    bool chained;               /* its turn is one in a chain, upon `next` */
    struct session_chain offer; /* ticket 0: none */
    struct guest_part offered;
    unsigned offered_content;
    struct session_link link; /* whose outcome it waits for */
    struct {
        struct chain_buffer *buffer; /* The session holds a reference. */
        bool welcome;                /* Its last commit was chained. */
        bool waited;     /* This transaction has tried to reserve a turn. */
        bool passed;     /* Its proposal went through the buffer. */
        uint64_t ticket; /* It has taken this direct turn; 0 means none. */
        uint8_t schema[DB_SCHEMA_BYTES]; /* The turn began with these bytes. */
        struct chain_record record;
    } direct;
    struct {
        uint64_t committed; /* The newest txid when it asked for the lock. */
        bool overtaken;     /* Another session has had the lock since. */
        uint64_t txid;      /* Its proposal gets this txid; 0 if it has none. */
        uint64_t proposed_us;
    } answers; /* check_answers.c owns these fields. */
};

struct guest_step {
    struct guest *guest;
    uint64_t step;
};

/* What a node or a session hears, and when. */
struct letter {
    struct conn *conn;
    uint64_t life; /* of the node that it goes to */
    uint8_t kind;
    struct position position;
    unsigned content;
    uint64_t counter; /* of the file, when it left the node */
    struct session_unlock unlock;
    struct token token; /* to be resumed, from `position` */
    struct session_chain
        chain; /* An OUTCOME has the link, a TURN the ticket. */
    struct guest_part *part;
    struct chain_buffer *buffer; /* A TURN holds a reference. */
};

/* ---- session.c: the socket ----------------------------------------------- */

/* A message to the node: the caller fills in the rest of it. */
struct letter *post_to_node(struct guest *g, uint8_t kind);
/* Close the socket. */
void hang_up(struct guest *g);
/* Returns true if there is a socket beside its database. */
bool can_dial(const struct guest *g);
/* Opens one; the node must be alive. Returns false if the node refuses the file
 * that the program has open. */
bool dial(struct guest *g);
/* At the end of a run. */
void guest_disconnect(struct guest *g);

/* ---- guest.c ------------------------------------------------------------- */

void guest_told(struct guest *g, const struct letter *l);
/* Enters a state, whose step runs after that time. */
void guest_continue(struct guest *g, enum guest_state next, uint64_t after_us);
/* Takes the file locks of a writer. */
void guest_hold(struct guest *g);
/* Its node is gone. */
void guest_cut_off(struct guest *g);

/* ---- guest_file.c -------------------------------------------------------- */

/* Returns false if the program cannot use its file now. */
bool guest_open_file(struct guest *g);
void guest_close_file(struct guest *g);
/* Returns true if no fault has changed the file that it has open. */
bool guest_is_intact(const struct guest *g);

/* ---- guest_checkpoint.c -------------------------------------------------- */

/* These two sometimes begin a checkpoint, and then return true. */
bool guest_checkpoint_with_lock(struct guest *g);
bool guest_checkpoint_locally(struct guest *g);
/* Handles the answer to the request for a local lock. */
void guest_checkpoint_told(struct guest *g, uint8_t kind);
/* Resets the WAL if the node has copied all of it. */
void guest_checkpoint_end(struct guest *g);

/* ---- guest_chain.c ------------------------------------------------------- */

/* Take the turn that was offered; g->next is what it sees then. False: there is
 * none any more, or it prefers the slot. */
bool guest_chain_take(struct guest *g);
/* In some turns, the program is about to get a result that depends on the
 * earlier transactions. Returns true if the session has sent CONFIRM for it. */
bool guest_chain_hold(struct guest *g);
/* The program gets that result: everything that it has read is committed. */
void guest_chain_result(struct guest *g);
/* Check the error code that libraries make of the answer to a commit. */
void guest_check_code(struct guest *g, const struct session_message *m);
/* Check the answer about g->link. */
void guest_chain_told(struct guest *g, const struct letter *l);

/* ---- guest_direct.c ------------------------------------------------------ */

bool guest_direct_is_possible(const struct guest *g);
/* Replaces the session's chain buffer. `b` may be NULL. */
void guest_direct_map(struct guest *g, struct chain_buffer *b);
/* Reads g->offer from the buffer. Returns false if that fails. */
bool guest_direct_accept(struct guest *g, uint64_t ticket, unsigned content);
bool guest_direct_may_reserve(const struct guest *g);
/* Tries once. Returns true if the wait is over, with or without an offer. */
bool guest_direct_reserve(struct guest *g);
/* Begins a record. Returns false if the proposal must use the socket. */
bool guest_direct_append(struct guest *g);
/* Stores the pages and passes the turn. Returns false if the turn was lost. */
bool guest_direct_pass(struct guest *g);
/* Sends PASSED after a while, if the session must and is still waiting. */
void guest_direct_notify(struct guest *g);
void guest_kill_sometimes(struct guest *g);

/* ---- guest_pace.c -------------------------------------------------------- */

/* Returns true if it is writing small transactions without rest. */
bool guest_is_in_burst(const struct guest *g);
/* Scales odds of 1 in `in` for an event that interrupts a chain. Such events
 * are rarer in a burst of many writers, so that the chains get long. */
uint64_t guest_odds(const struct guest *g, uint64_t in);
/* Draws whether its next step is short. */
bool guest_hurries(const struct guest *g);
/* Returns how long a step takes. One in `in` takes up to `long_us`. */
uint64_t guest_pause_us(const struct guest *g, uint64_t in, uint64_t long_us,
                        uint64_t usual_us);
/* These draw the duration of one kind of step. */
uint64_t guest_rest_us(const struct guest *g);
uint64_t guest_back_off_us(struct guest *g);
uint64_t guest_wake_us(const struct guest *g);
uint64_t guest_reserved_us(const struct guest *g);
uint64_t guest_work_us(const struct guest *g);
uint64_t guest_append_us(const struct guest *g);
uint64_t guest_publish_us(const struct guest *g, uint64_t usual_us);

/* ---- pages.c: what is in a database -------------------------------------- */

/* Make g->next and the list of changed pages from the local file. */
void guest_write(struct guest *g);
/* In how many parts it is proposed this time. */
unsigned guest_parts(struct guest *g);
struct guest_part *guest_part(const struct guest *g, unsigned part,
                              unsigned parts);

/* A database that was there before its first contact. */
void pages_fill(struct sim *s, struct file_state *f);
/* Changes the row, which is on page 2. */
void pages_stamp(struct sim *s, struct file_state *f);
void pages_set_rollback_mode(struct file_state *f);
/* Returns true if two databases differ at most in their headers. */
bool pages_are_same(const struct file_state *a, const struct file_state *b);
uint64_t pages_counter(const struct file_state *f);
/* The sum of the two accounts. */
uint64_t pages_total(const struct file_state *f);

#define ACCOUNTS_TOTAL 1000u

#endif
