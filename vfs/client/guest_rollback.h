/* Lets a driver's ROLLBACK succeed after Marmot has failed its transaction.
 *
 * SQLite rolls a transaction back by itself when the VFS reports an error. The
 * driver's own ROLLBACK then fails, and some drivers correct their state only
 * if it succeeds. The connection therefore gets one *spare rollback*: an empty
 * transaction is opened just before its next ROLLBACK runs. Until then it has
 * no transaction, so a repeated COMMIT fails.
 *
 * A successful ROLLBACK must not claim to have undone a commit. Therefore:
 *
 * 1. A statement outside a transaction earns no spare rollback.
 * 2. Neither does a transaction of which a part is known to have committed.
 * 3. Any new transaction uses the spare rollback up. So does any write, unless
 *    the transaction failed at its *end*, in COMMIT or ROLLBACK. Later writes
 *    were then never a part of it, and only BEGIN counts as a new transaction:
 *    a driver that still believes in the old one nests with SAVEPOINT.
 *
 * Python with autocommit=False begins the next transaction only if the last one
 * has ended without an error. Its later writes would commit one by one,
 * although their COMMIT fails. They are therefore *refused* until it rolls
 * back. Other drivers must not be refused: Knex never rolls back after a failed
 * COMMIT, and an error in a catch block would make TypeORM skip its ROLLBACK.
 *
 * A group commit can fail a transaction in the middle. If the program then runs
 * ROLLBACK TO, it believes that the transaction goes on, and its later writes
 * would commit without the earlier ones. The empty transaction is therefore
 * opened at once, and is *aborted*: it cannot take the write lock, and its
 * COMMIT fails. That needs a transaction from BEGIN, because a program that
 * began with SAVEPOINT would never end it.
 *
 * The preloaded library shows each statement to guest_rollback_prepare(). If
 * it does not see a connection's calls, guest_trace.h does that instead. */
#ifndef VFS_CLIENT_GUEST_ROLLBACK_H
#define VFS_CLIENT_GUEST_ROLLBACK_H

#include "vfs/client/guest_sqlite.h"
#include "vfs/client/pointer_table.h"

struct guest_db;

/* This is a member of struct guest_db. */
struct guest_rollback {
    bool lacks_begin; /* The last transaction began with SAVEPOINT. */
    bool may_abort;   /* ROLLBACK TO would open an aborted transaction. */
    bool is_aborted;
    bool failed_at_end;
    bool awaits_rollback; /* It seems to be Python with autocommit=False. */
    bool refuses_next;    /* The running statement must not write. */
    bool has_refused;
};

/* The connections that have a spare rollback. Only this module changes it. */
extern struct pointer_table guest_rollback_spares;

static inline bool guest_rollback_has_spare(const sqlite3 *connection)
{
    return !pointer_table_is_empty(&guest_rollback_spares) &&
           pointer_table_get(&guest_rollback_spares, connection) != NULL;
}

/* Returns true if the program has begun the connection's present transaction,
 * or ends such a transaction with `statement`, which may be NULL. */
bool guest_rollback_is_explicit(sqlite3 *connection, sqlite3_stmt *statement);

/* Gives a spare rollback to the connection that is using `db`. `failed` is the
 * statement that reports the error, or NULL. */
void guest_rollback_grant(struct guest_db *db, sqlite3_stmt *failed);

/* Returns true if the statement's first word is the lowercase `keyword`. */
bool guest_rollback_has_keyword(sqlite3_stmt *statement, const char *keyword);

/* Call this when a method of the VFS returns `rc` for a managed database, and
 * no part of the transaction has committed. `is_interposed` is true if the
 * preloaded library sees the connection's calls. */
void guest_rollback_note_error(struct guest_db *db, int rc, bool is_interposed);

/* Call this with the connection's mutex, before each step of a connection that
 * has a spare rollback. */
void guest_rollback_prepare(sqlite3_stmt *statement);

/* Call this before a connection runs statements that the caller cannot see. */
void guest_rollback_trace(sqlite3 *connection);

/* Call this before a request for the write lock, which must fail if it returns
 * true. */
bool guest_rollback_refuses_write(struct guest_db *db);

/* Call this when the connection that is using `db` takes the write lock. */
void guest_rollback_cancel(const struct guest_db *db);

/* Call this before `db` is freed. */
void guest_rollback_forget(const struct guest_db *db);

#endif
