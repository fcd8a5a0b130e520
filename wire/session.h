/* Messages between an application's session and its node, over P-marmot.
 *
 * Fixed little-endian layouts, no msgpack and no compression: guests need only
 * libc, and both ends are on one host. Every message:
 *
 *   0  u32  payload length, <= SESSION_BYTES_MAX
 *   4  u8   SESSION_VERSION of the sender's message
 *   5  u8   kind
 *   6  u16  zero
 *   8       payload
 *
 * A session asks one thing at a time; the node always answers, except where
 * noted. PARKED sessions may get one OFFER at any time.
 *
 *   session                       node
 *   HELLO                    ->   WELCOME | REFUSED
 *   LOCK                     ->   GRANT | REFUSED          (may take long)
 *   PARK  (while LOCK waits) ->   PARKED | GRANT | REFUSED (at once)
 *   PARK  (no LOCK waits)    ->   PARKED | REFUSED
 *                                          the file is empty: may it be read?
 *                                          Not while there is, or may be,
 *                                          content that the node lacks
 *                            <-   OFFER    your turn: LOCK again within
 *                                          offer_ms and it is granted at once
 *   PROPOSE (not the last)        (no answer)
 *   PROPOSE (the last)       ->   COMMITTED | CONFLICT | UNKNOWN | FAILED
 *   UNLOCK                        (no answer)
 *   STATUS | POSITION        ->   TEXT
 *   WAIT                     ->   TEXT
 *   RESUME                   ->   COMMITTED | CONFLICT | UNKNOWN
 *                                          (may take long)
 *   CONFIRM                  ->   GRANT | CONFLICT | REFUSED
 *                                          (may take long)
 *
 * Group commit (replication/commit/chain.h), where the slot file says so:
 *
 *   QUEUE                         (no answer) as LOCK and PARK; an OFFER also
 *                                          comes where LOCK would be refused
 *   QUEUE_DIRECT                  as QUEUE; the session can pass turns
 *   LOCK_OR_CHAIN                 as LOCK; after a CHAIN the session PARKs
 *                            <-   CHAIN    your turn, upon these pages. Then
 *                                          PROPOSE or UNLOCK, not both; a LOCK
 *                                          declines
 *                            <-   TURN     as CHAIN, with the pages in the
 *                                          chain buffer, whose descriptor comes
 *                                          along if the session lacks it
 *   PASSED                        (no answer) the chain buffer has new records;
 *                                          each is answered as a PROPOSE
 *   OUTCOME                  ->   COMMITTED | CONFLICT | UNKNOWN
 *                                          (may take long)
 *
 * Reservations (vfs/client/guest_reserve.h), where the slot file says so:
 *
 *   RESERVE                       as LOCK; a GRANT leaves the slot RESERVED
 *
 * `marmot run -singleton` (wire/singleton.h). None needs a HELLO:
 *
 *   SUPERVISOR               ->   SUPERVISOR_STATE | REFUSED
 *   GENERATION                    (no answer) this session is of that instance
 *
 * The mirror of -files (node/hosting/files_barrier.h), without a HELLO:
 *
 *   MIRROR                        (no answer) it has stored these tickets
 *                            <-   TICKET   store all that is closed by now
 *
 * Checkpoints (vfs/client/guest_checkpoint.h), where the slot file says so:
 *
 *   CHECKPOINT               ->   TEXT | REFUSED           (may take long)
 *                                          ok: the whole WAL is copied
 *   CHECKPOINT_LOCK          ->   GRANT | REFUSED          (at once)
 *                                          the slot, without a lease
 *   BACKFILL                 ->   TEXT | REFUSED           (may take long)
 *                                          as CHECKPOINT, but the WAL goes on
 *   TRUNCATED                     (no answer) the session has emptied the WAL
 *
 * A program renames or deletes the database. This needs no HELLO, and is the
 * last message of its connection:
 *
 *   FILE                     ->   FILE_RESULT (FILE_PENDING, each second),
 *                                 then FILE_RESULT
 *
 * The library has refused a write by itself. This needs no HELLO either:
 *
 *   REPORT                        (no answer) a text for the node's log
 *
 * After WELCOME; EXTEND only where the slot file says so:
 *
 *   METHOD                        (no answer) the integration method
 *   RELEASE                       (no answer) the release of the library
 *   EXTEND                        (no answer) the session waits for the answer
 *                                          to its PROPOSE for SESSION_EXTEND_US
 *                                          more, even beyond the deadline
 */
#ifndef WIRE_SESSION_H
#define WIRE_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"
#include "wire/singleton.h"

#define SESSION_VERSION 1
#define SESSION_HEADER_BYTES 8
#define SESSION_EXTEND_US 2000000u

/* The text that answers CHECKPOINT if a later request can copy more. */
#define SESSION_CHECKPOINT_DELAYED "delayed"

enum session_kind {
    SESSION_HELLO = 1,
    SESSION_LOCK,
    SESSION_PARK,
    SESSION_PROPOSE,
    SESSION_UNLOCK,
    SESSION_STATUS,
    SESSION_POSITION,
    SESSION_WAIT,
    SESSION_RESUME,  /* what became of a transaction whose answer was lost? */
    SESSION_CONFIRM, /* I have the lock and wrote: can it still be committed? */
    SESSION_QUEUE,   /* The session waits behind another writer. */
    SESSION_OUTCOME, /* what became of a transaction of a chain? */
    SESSION_LOCK_OR_CHAIN,
    SESSION_QUEUE_DIRECT = 15, /* As QUEUE, but it also accepts a TURN. */
    SESSION_PASSED,
    SESSION_RESERVE,
    SESSION_CHECKPOINT = 20,
    SESSION_CHECKPOINT_LOCK,
    SESSION_BACKFILL,
    SESSION_TRUNCATED,
    SESSION_GENERATION = 25,
    SESSION_SUPERVISOR,
    SESSION_MIRROR,
    SESSION_FILE = 30,
    SESSION_REPORT = 32,
    SESSION_METHOD,
    SESSION_RELEASE,
    SESSION_EXTEND,
    SESSION_WELCOME = 64,
    SESSION_REFUSED,
    SESSION_GRANT,
    SESSION_PARKED,
    SESSION_OFFER,
    SESSION_COMMITTED,
    SESSION_CONFLICT,
    SESSION_UNKNOWN,
    SESSION_FAILED,
    SESSION_TEXT,
    SESSION_CHAIN, /* Only a 1.3.0 node sends it, and the session declines. */
    SESSION_TURN = 76,
    SESSION_SUPERVISOR_STATE = 85,
    SESSION_TICKET,
    SESSION_ROLE_CHANGED, /* A supervisor should repeat its request now. */
    SESSION_FILE_RESULT = 90
};

/* A SESSION_REPORT that begins with this is about a commit to a local database.
 * Others begin with the name of a process, which is shorter. */
#define SESSION_REPORT_LOCAL "commit-to-local-database "
/* This one is followed by the reason why a program restarts. */
#define SESSION_REPORT_RESTART "program-is-restarted "

/* Why the node says no; each door translates it to its own codes. */
enum session_reason {
    REASON_BUSY = 1, /* not now: contention, no quorum, catching up */
    REASON_READONLY, /* this node is a replica */
    REASON_FULL,     /* too large, or no room */
    REASON_MOVED,    /* the file at this path is not the managed one */
    REASON_VERSION,  /* guest and node do not speak the same version */
    REASON_IO        /* the node cannot use the database; see its log */
};

/* How a program reaches the library. Only status depends on it. */
enum session_method {
    METHOD_UNKNOWN,
    METHOD_VFS,
    METHOD_LIBC,      /* LD_PRELOAD sees the calls of a compiled-in SQLite. */
    METHOD_RUN,       /* marmot run sees its system calls. */
    METHOD_NO_PROGRAM /* marmot run uses the session before a program starts. */
};

struct session_hello {
    uint64_t dev, inode; /* of the database file that the session opened */
    uint32_t pid;
    bool empty;      /* the file has no page 1 yet */
    uint32_t method; /* HELLO has no field for it, so METHOD carries it. */
};

struct session_welcome {
    uint64_t node;
    uint32_t page_size; /* 0: the database has no page yet */
    uint32_t offer_ms;  /* how long an OFFER is kept */
    uint32_t session;   /* its number: in tokens and in the slot word */
    uint64_t start;     /* of the node: in tokens */
    bool replica;
};

struct session_refused {
    uint8_t reason;   /* enum session_reason */
    const char *text; /* borrowed, `len` bytes, not NUL-terminated */
    size_t len;
};

/* PROPOSE: pages of the transaction that is being committed. Small ones fit in
 * one message; large ones take several, each with at most PART_BYTES_MAX of
 * images (or one page). `numbers` and `images` are borrowed. */
struct session_propose {
    uint32_t page_size;
    uint32_t db_pages; /* size after the transaction, in the last; else 0 */
    uint32_t count;    /* pages in this message */
    uint32_t number;   /* 0, 1, ... of this message within the transaction */
    uint64_t sequence; /* of the transaction: in its token; from 1 */
    bool last;
    const uint8_t *numbers; /* count little-endian u32 */
    const uint8_t *images;  /* count * page_size bytes */
};

/* A state of a local WAL: names one committed state uniquely. */
struct wal_state {
    uint8_t salt[8];
    uint32_t frame; /* mxFrame; 0 = nothing in the WAL */
    uint32_t cksum[2];
};

enum unlock_kind {
    UNLOCK_NOTHING = 1, /* no frame was proposed (rollback, empty commit) */
    UNLOCK_STALE,       /* granted, but the read snapshot was older: the node
                           keeps the turn for offer_ms */
    UNLOCK_PUBLISHED,   /* after COMMITTED: the wal-index shows it */
    UNLOCK_CHAINED      /* the turn goes on without the slot, as after CHAIN */
};

struct session_unlock {
    uint8_t kind;           /* enum unlock_kind */
    struct wal_state state; /* after UNLOCK_PUBLISHED */
};

/* In the place of a txid: all that was acknowledged anywhere until now. */
#define SESSION_WAIT_NOW UINT64_MAX

struct session_wait {
    uint64_t txid;
    uint32_t timeout_ms;
};

struct session_resume {
    struct token token;
    struct position base;
};

/* A transaction of a chain. */
struct session_link {
    struct uuid db;
    struct token token;
    uint64_t txid;      /* that it has, if it is accepted */
    uint64_t sure_txid; /* of one before it that was committed for sure */
};

struct session_text {
    bool ok; /* WAIT: reached before the timeout */
    const char *text;
    size_t len;
};

/* The messages of `marmot run -singleton`. Unused fields are zero. */
struct session_singleton {
    struct uuid db; /* None if the cluster does not know the database. */
    /* In the answer, this is the present role. In SUPERVISOR, the node proposes
     * it if its version is the next one. */
    struct singleton role;
    uint64_t
        generation; /* The sender's program belongs to it; 0 if none runs. */
    uint32_t active_ms; /* SUPERVISOR: the program may serve for this long. */
    uint64_t node;      /* In the answer, this is the answering node. */
    /* In the answer, the host is fit. In GENERATION, the sender is a helper of
     * the supervisor, and no part of the program. */
    bool ready;

    /* Only SUPERVISOR has these fields. */
    struct uuid origin; /* The program was started with this `db`. */
    uint16_t error;     /* This errno keeps the sender from writing the file. */
    /* Only SUPERVISOR_STATE has these. */
    bool current; /* The files have all commits from before this phase. */
    bool unfit;   /* The host has been unfit for too long to keep the role. */
    bool restart; /* A connection of the program is permanently read-only. */
    bool has_standby; /* A fit standby may exist. */
    bool served;      /* The holder's program runs. */
    /* In SUPERVISOR, this is why the sender accepts no switchover. In the
     * answer, it is why the host is not ready or not current. It is borrowed.
     */
    const char *why;
    size_t why_len;
};

/* Small files overtake large ones, so each kind has its own progress. */
enum files_lane { LANE_SMALL, LANE_LARGE, FILES_LANES };

#define FILES_WAIT_MS 2000u
#define FILES_WAIT_MS_MAX 5000u

/* The node answers the first MIRROR with ticket 0 and an epoll descriptor. The
 * mirror adds its sources of events, and a descriptor with this mark, which is
 * readable while it has handled all events and has no file to store. */
#define FILES_IDLE_MARK 1u
/* A descriptor with this mark is readable while the mirror lacks a closed file
 * for which no commit waits. */
#define FILES_EXEMPT_MARK 2u

/* The first MIRROR of a connection has no tickets, and registers the mirror. */
struct session_mirror {
    uint64_t stored[FILES_LANES]; /* The newest ticket of each lane, or 0. */
    uint32_t wait_ms;             /* This is the value of -files-wait. */
};

/* A file that is renamed into -db-dir is first imported under this name, which
 * continues with a random id. */
#define FILE_INCOMING_PREFIX ".incoming-"

enum file_operation {
    FILE_DELETE = 1, /* It drops the database. */
    FILE_MOVE_OUT,   /* The same, once the local copy is current. */
    FILE_DROP,       /* It drops the database, as for a rename onto its path. */
    FILE_RENAME,
    FILE_RENAME_NOREPLACE,
    FILE_CHECK_RENAME, /* It fails if a rename to this target would. */
    FILE_IMPORT,       /* It waits until a majority has the file at the path. */
    FILE_CHECK_DIRECTORY /* The node only compares the directory. */
};

/* A result is one of these, or the errno of the program's call. */
enum file_result {
    FILE_DONE = 0,
    FILE_PENDING = 1000,
    FILE_LOCAL,  /* The cluster is unchanged, and the program makes its call. */
    FILE_OUTSIDE /* The catalog cannot give the database this path. */
};

/* In FILE, the text is the target, relative to the database's directory, a
 * zero byte, and the inode number of the program's directory (8 bytes). In
 * FILE_RESULT, it is the name of the saved copy or the reason for an error. */
struct session_file {
    uint32_t code;    /* This is an operation or a result. */
    const char *text; /* It is borrowed and has no terminator. */
    size_t len;
};

struct session_message {
    uint8_t kind;
    union {
        struct session_hello hello;
        struct session_welcome welcome;
        struct session_refused refused; /* REFUSED and FAILED */
        struct position position;       /* GRANT and COMMITTED */
        struct session_propose propose;
        struct session_unlock unlock;
        struct session_wait wait;
        struct session_resume resume;
        struct session_link link; /* OUTCOME */
        uint64_t ticket;          /* TURN and TICKET */
        uint32_t method;          /* A later version may send other values. */
        uint32_t release;         /* See version_release(). */
        struct session_text text;
        struct session_file file;
        struct session_singleton singleton;
        struct session_mirror mirror;
    };
};

/* Append a message. For PROPOSE only the fixed part and the length are
 * appended: the caller sends numbers and images right behind it, so that
 * images are not copied. Texts are cut at TEXT_MAX. Returns 0 or out->err. */
int session_encode(const struct session_message *m, struct buf *out);

/* Read the message at the start of `bytes`; borrowed from it. Returns as
 * packet_read does. */
int session_decode(const uint8_t *bytes, size_t len, struct session_message *m,
                   size_t *used);

/* Total bytes (header included) of the message whose first
 * SESSION_HEADER_BYTES are at `header`; 0 when they are not acceptable. */
size_t session_length(const uint8_t header[SESSION_HEADER_BYTES]);

#endif
