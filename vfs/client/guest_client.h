/* One session with the node: asks over P-marmot and waits for the answers.
 *
 * Connects by itself at the first question, and again when the node was
 * restarted. Blocking, with a deadline on every wait; one thread at a time. An
 * answer that comes too late is never taken for another one: the connection is
 * dropped instead. In a child after fork() the connection is closed at once, so
 * that the node sees it end with the process that it belongs to.
 *
 * Failures are ERR_*; `text` then says in words why. ERR_NOT_FOUND: no node is
 * running. ERR_BUSY, ERR_READONLY, ERR_FULL, ERR_FOREIGN, ERR_VERSION, ERR_IO:
 * what the node answered (enum session_reason). */
#ifndef VFS_GUEST_CLIENT_H
#define VFS_GUEST_CLIENT_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/list.h"
#include "vfs/client/guest_sidecars.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/shared/chain_buffer.h"
#include "vfs/shared/turn_word.h"
#include "wire/session.h"

#define CLIENT_TEXT_BYTES 512

/* SQLite does not call the busy handler when a read transaction is upgraded.
 * Unless another program on this host is writing, the first request for the
 * write lock therefore waits this long for the lease. */
#define FIRST_LOCK_WAIT_MS 400

/* A turn in a chain that the node has offered. */
struct guest_offer {
    struct session_chain chain;
    void *memory; /* that it points into; NULL: there is none */
};

static inline void guest_offer_clear(struct guest_offer *o)
{
    free(o->memory);
    o->memory = NULL;
}

/* The part of a database in a commit that may span several of them. */
enum attached_role {
    ATTACHED_NONE,   /* The session has no write lock. */
    ATTACHED_OPEN,   /* The commit has not begun. */
    ATTACHED_FIRST,  /* This database is committed first. */
    ATTACHED_FOLLOWS /* Another database is committed before this one. */
};

struct guest_client {
    const char *path;       /* of the socket; borrowed */
    int fd;                 /* -1: not connected */
    uint64_t inode;         /* of the socket at `fd` */
    bool greeting;          /* connected, but not welcomed yet */
    bool parked;            /* a LOCK of ours is in the node's queue */
    uint64_t asked_us;      /* when that was sent last */
    bool granted;           /* and this one was granted */
    struct slot_page *slot; /* NULL: the lock is always asked for */
    uint32_t session;       /* our number in it */
    bool lends;             /* keep `life`, to be lent to somebody */
    int life;               /* what says that the session lives; -1: the map */
    struct slot_clocks greeted; /* HELLO left after this time. */
    struct slot_clocks offsets; /* They give the node's time (guest_clock.h). */
    struct session_hello hello;
    struct guest_sidecars sidecars;
    struct token token;      /* of the last proposal */
    struct position base;    /* that the next proposal builds on */
    bool resumed;            /* the lock belongs to a connection that broke */
    bool hurried;            /* others wait while the lock is asked for */
    bool reserves;           /* The current request is for a reservation. */
    uint32_t answer_ms;      /* how long a commit may wait for its answer */
    pthread_mutex_t *mutex;  /* held by who uses it; NULL: nobody else can */
    enum attached_role role; /* Owned by guest_attached.c. */

    /* The connection's busy handler, or NULL. It can prolong a commit. */
    const struct guest_busy *busy;

    /* The connection that is calling the VFS, or NULL if SQLite has not told
     * us. With a shared cache, it is only valid during a call on this file. */
    sqlite3 *const *user;
    /* Identifies the write transaction: its connection or, with a compiled-in
     * SQLite, its thread. 0 if unknown. */
    _Atomic uintptr_t owner;
    /* A commit confirms this session outside SQLite's lock on a shared cache,
     * while another connection may use the session for a pragma. */
    pthread_mutex_t request_mutex;

    /* If this is set and returns true, a request for the lock stops waiting for
     * its answer, and keeps its place in the queue. */
    bool (*stops_waiting)(const void *arg);
    const void *stops_waiting_arg;

    /* The last request to the node of -db-dir got no answer (guest_folder.c).
     */
    bool directory_timed_out;

    /* The name that xOpen got, or NULL. Other threads read it atomically. */
    const char *sqlite_name;

    unsigned connections; /* More than 1 if they share a page cache. */
    bool has_views;       /* its connection can take part in a chain */
    bool asked;           /* for the lock, since it last had it */
    bool declined;        /* and has not used a turn in a chain since */
    bool retries;         /* SQLite has come from its busy handler */
    struct guest_offer offer;
    struct {
        struct chain_buffer *buffer; /* It came with this connection. */
        uint64_t ticket;      /* The session has taken this turn; or 0. */
        bool welcome;         /* Its last transaction committed in a chain. */
        bool failed;          /* It lacks the buffer, so it joins no chain. */
    } direct;                 /* guest_direct.h */
    bool chained;             /* what is `granted` is a turn in a chain, */
    struct session_link link; /* behind this transaction */

    struct buf in, out;
    size_t used; /* bytes of `in` that the last message took */
    char text[CLIENT_TEXT_BYTES];
    bool timed_out;      /* The node was slow. Clear it before a request. */
    struct list clients; /* all of the process: guest_fork.c */
};

/* One page of a proposal. */
struct proposal_page {
    uint32_t number;
    uint32_t frame;       /* for `read` */
    const uint8_t *image; /* NULL: ask `read` */
};

/* A transaction: each page once, ascending. */
struct proposal {
    uint32_t page_size;
    uint32_t db_pages; /* size after it */
    uint32_t count;
    const struct proposal_page *pages;
    int (*read)(void *arg, uint32_t frame, uint8_t *image);
    void *arg;
    /* If this is set, it runs before the last page is sent, while the node
     * encodes the others. An error fails the transaction. */
    int (*before_last)(void *arg);
    void *before_last_arg;
    bool extends_chain; /* The next writer of its chain may build on it. */
};

void guest_client_init(struct guest_client *c, const char *path);
void guest_client_close(struct guest_client *c);

/* Have a connection that is in step: one whose node has gone is replaced. */
int guest_client_ready(struct guest_client *c,
                       const struct session_hello *hello);
/* Read what came unasked, such as an offer that nobody waited for. */
int guest_client_drain(struct guest_client *c);

/* Forget the connection; the node sees the session end. */
void guest_client_drop(struct guest_client *c);

/* In a child after fork(): everything was the parent's, and stays so. */
void guest_client_disown(struct guest_client *c);

/* Ask for the write lock, and wait a few milliseconds for it. On ERR_BUSY with
 * c->parked the node keeps our place in its queue: c->fd becomes readable when
 * it is our turn, and asking again is then granted at once. `hello` is used
 * when there is no connection yet. With c->hurried the wait is short also where
 * only the node is in the way. */
int guest_client_lock(struct guest_client *c, const struct session_hello *hello,
                      struct position *position);

/* Asks for the slot without a lease, for a checkpoint. It does not wait. */
int guest_client_lock_locally(struct guest_client *c);

/* Returns true if another session of this node is writing, or about to. */
bool guest_client_another_writes(const struct guest_client *c);
/* Returns true if another session is known to have taken the lock. */
bool guest_client_another_holds(const struct guest_client *c);
/* Returns true if the lock is only reserved, by a session on any node. */
bool guest_client_another_reserves(const struct guest_client *c);
/* Returns true if another session is offered the lock and has not taken it. */
bool guest_client_another_is_offered(const struct guest_client *c);
/* Returns true if no session holds the lock, and this one is offered a turn in
 * a chain. Such an offer follows another session's commit. */
bool guest_client_is_next_in_chain(const struct guest_client *c);
/* Returns true if this node's lock is free, or only offered to some session. */
bool guest_client_lock_is_untaken(const struct guest_client *c);

/* Have we kept the write lock since the last time, or is it our turn?
 * guest_client_retake then takes it without a question; false: ask. The WRITE
 * slot of the -shm must be held before. */
bool guest_client_kept(const struct guest_client *c);
bool guest_client_retake(struct guest_client *c);

/* After guest_client_lock, with the WRITE slot of the -shm: is the lock still
 * ours? A node that starts clears the slot word before it takes the WRITE slot
 * exclusively, so once both are ours, no later node touches the file. */
bool guest_client_owns(struct guest_client *c);

/* Changes this session's reservation into the lock. The WRITE slot of the -shm
 * must be held before. Returns false if the reservation has ended. */
bool guest_client_upgrade(struct guest_client *c);

/* Is the connection on which the lock was granted still there? */
bool guest_client_alive(struct guest_client *c);

/* Propose a transaction under the lock and wait for its fate: 0 committed;
 * ERR_CONFLICT rejected by the node; ERR_CLOSED surely not proposed; ERR_FULL,
 * ERR_BUSY, ERR_READONLY, ERR_IO surely failed; ERR_UNKNOWN_OUTCOME: the
 * connection has been dropped. When the node goes away meanwhile, the next one
 * that starts is asked what became of it. */
int guest_client_propose(struct guest_client *c, const struct proposal *p);

/* Wait until the node confirms that the open transaction can still commit: its
 * base is the newest committed state, and the lease is valid. Returns 0 or an
 * error of guest_client_propose other than ERR_UNKNOWN_OUTCOME. */
int guest_client_confirm(struct guest_client *c);

/* Give the lock back. With `keep`, and unless the node wants it, nothing is
 * said and it is kept for the next time. `state` belongs to UNLOCK_PUBLISHED.
 */
void guest_client_unlock(struct guest_client *c, enum unlock_kind kind,
                         const struct wal_state *state, bool keep);

/* Can both the connection and its node make chains? */
bool guest_client_chains(const struct guest_client *c);
/* Has an offer been read together with an answer? No poll tells of that. */
bool guest_client_has_news(const struct guest_client *c);
/* Returns true if the session is connected, and nothing is asked or unread. */
bool guest_client_is_quiet(struct guest_client *c);
/* Joins the node's queue without waiting, if another session is writing and
 * this one has not asked yet. Returns true if it is parked now. */
bool guest_client_queue(struct guest_client *c);
/* Returns true if it is parked, and has no reason to ask again yet. */
bool guest_client_still_waits(struct guest_client *c);
/* While c->parked: has c->offer come? */
bool guest_client_has_offer(struct guest_client *c);
/* In the place of guest_client_unlock, while c->chained. */
void guest_client_leave_chain(struct guest_client *c);
/* Wait for the fate of another one's transaction, as guest_client_propose. 0:
 * the file has it, and c->base is the position after it. */
int guest_client_outcome(struct guest_client *c,
                         const struct session_link *link);

/* May the empty file that `hello` names be read as an empty database? ERR_BUSY:
 * it is to get content. */
int guest_client_read_empty(struct guest_client *c,
                            const struct session_hello *hello);

/* Like guest_client_ready, but waits up to *timeout_ms for a stalled node to
 * accept the session. Subtracts that wait from *timeout_ms. */
int guest_client_await_ready(struct guest_client *c,
                             const struct session_hello *hello,
                             uint32_t *timeout_ms);

/* SESSION_STATUS, SESSION_POSITION, or SESSION_WAIT with `wait`: the node's
 * text as a C string in `text` (TEXT_MAX + 1 bytes), and its flag. */
int guest_client_ask(struct guest_client *c, const struct session_hello *hello,
                     enum session_kind kind, const struct session_wait *wait,
                     char *text, bool *ok);

#endif
