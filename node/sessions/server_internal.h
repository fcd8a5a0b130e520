/* The parts of the server, for its own files.
 *
 *   server.c     sockets: listening, connections, bytes in and out
 *   requests.c   what a session asks for, and whether it may
 *   chain_memory.c  the memory that the writers of a chain share
 *   admission.c  how many connections there may be
 *   visitors.c   whose they are */
#ifndef NODE_SESSIONS_SERVER_INTERNAL_H
#define NODE_SESSIONS_SERVER_INTERNAL_H

#include <uv.h>

#include "base/buf.h"
#include "node/sessions/program_list.h"
#include "node/sessions/refusal_log.h"
#include "node/sessions/server.h"
#include "node/sessions/visitors.h"
#include "vfs/shared/rights.h"

/* The socket of a database. */
struct server {
    uv_pipe_t pipe;
    struct database *db;
    unsigned connections;
    bool wal_wake_due; /* A program connected during an exclusive job. */
    struct complaints complaints;
    struct refusal_log refusals;
    struct program_list programs;
    struct {
        const void *apply; /* the open file */
        uid_t uid;
        gid_t gid;
        mode_t mode;
    } shared; /* that the files beside it have their rights from */
};

/* The connection of a session. */
struct conn {
    struct session session;
    struct server *server;
    uv_pipe_t pipe;
    struct peer peer;
    int statistics;   /* program.c reads this /proc/PID/stat; it may be -1. */
    int mirror_watch; /* mirror_watch.c opens this; it may be -1. */
    uint32_t method;  /* This is the enum session_method that it has sent. */
    uint32_t no_vfs;  /* This is an enum no_vfs_reason, or a later one. */
    uint32_t release; /* That of its library, or 0 if it is unknown. */
    struct visitor *visitor;
    struct buf in; /* of a message that is not all here yet */
    size_t skip;   /* bytes to come of one that nobody is going to hear */
    bool closing;
    bool has_called;        /* It has sent SESSION_FILE. */
    bool has_spoken;        /* It has sent a whole message. */
    bool owes_release;      /* See has_old_library(). */
    bool awaits_checkpoint; /* It waits for this writeback_request(): */
    uint32_t checkpoint;
    bool supervises;       /* It was admitted as a supervisor or a mirror. */
    bool is_paused;        /* It is not read until the disk has caught up. */
    bool has_chain_memory; /* It was sent the database's chain buffer. */
};

static inline struct conn *conn_of(struct session *s)
{
    return LIST_ENTRY(s, struct conn, session);
}

/* Sends the bytes now, or when the socket has room. */
void conn_write(struct conn *c, uint8_t *bytes, size_t len);

void server_close_sessions(struct database *db);

/* Is it to be said in the log? */
bool conn_complains(struct conn *c, enum complaint what);

/* What the program may do with the database file now. */
enum may conn_may(struct conn *c);

/* ---- slot_file.c ---- */

/* Creates and resets the file. Returns 0, or an error with a line in `why`. */
int slot_file_create(struct database *db, char *why, size_t size);
/* Opens again what an idle database has closed. If that fails, it refuses the
 * session and returns false. */
bool slot_file_wake(struct conn *c);
/* Reopens a WAL that was closed while idle. An exclusive job may be freeing
 * db->apply, so during such a job the call is left to server_step(). */
void slot_file_wake_wal(struct server *server);

/* ---- chain_memory.c ---- */

/* If the session lacks the chain buffer, this sends the buffer's descriptor
 * with `message`. Returns how many bytes it has sent. */
size_t chain_memory_send(struct conn *c, const struct buf *message);

/* ---- requests.c ---- */

/* Returns 0, or ERR_CORRUPT when the message has no place here. */
int request(struct session *s, const struct session_message *m);

/* May its user read the database at all? If not, it is told. */
bool request_may_stay(struct session *s);

/* A PROPOSE is about to come: will anybody hear it? Only who has the write slot
 * is given memory for one. */
bool request_is_heard(struct session *s);

/* Answers SESSION_CHECKPOINT if it is time. Returns true if it has. */
bool request_answer_checkpoint(struct session *s);

/* PRAGMA marmot_wait is over. */
void request_waited(struct session *s, bool reached);

#endif
