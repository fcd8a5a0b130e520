/* Applies the rule of guest_hold.h to a connection whose calls are not
 * interposed, as with a compiled-in SQLite or the bare extension.
 *
 * By default such a connection *waits first*: the VFS returns no uncommitted
 * page before its transaction has committed. That is safe but gains nothing.
 * The *hooks* are SQLite's trace callback and progress handler. They let a
 * statement *read ahead* if each of its held results can be replaced later:
 *
 * - The trace callback runs at the end of a statement, and replaces an error.
 * - The progress handler runs just before, and turns a success into an error.
 * - Outside a transaction, a success needs a commit, which the VFS can fail.
 * - A row cannot be replaced, so a query waits first. So does RETURNING outside
 *   a transaction, and any statement beside an open cursor.
 *
 * A connection gets the hooks when it meets other writers, and loses them after
 * many statements without a chain. It keeps its own trace callback
 * (guest_trace.h). If it has its own progress handler, or SQLite has none, only
 * its statements outside a transaction join a chain. Each hook notices if the
 * program replaces the other during a transaction.
 *
 * Every function needs the connection's mutex. */
#ifndef VFS_CHAIN_GUEST_HOOKS_H
#define VFS_CHAIN_GUEST_HOOKS_H

#include "vfs/client/guest_trace.h"
#include "wire/trace.h"

struct guest_db;

/* This is a member of struct guest_db. It is zeroed at first. */
struct guest_hooks {
    struct guest_trace trace;
    /* This statement has begun last, and has not ended; or NULL. It may dangle
     * unless `trace` is installed. */
    sqlite3_stmt *statement;
    enum { HOOKS_WAITS_FIRST, HOOKS_READS_AHEAD, HOOKS_DECIDED } phase;
    bool in_transaction; /* `statement` writes after BEGIN or SAVEPOINT. */
    bool lost;           /* Its result depends on a failed transaction. */
    bool knows_begin;    /* db->rollback.lacks_begin is up to date. */
    bool were_replaced;  /* The program has replaced both hooks in a chain. */
    unsigned unchained;  /* The statements since the last chain. */
};

/* Returns why the connection may not join a chain. Call it while SQLite asks
 * for a lock. */
enum group_obstacle guest_hooks_obstacle(struct guest_db *db);

/* Installs the hooks if that is possible. Call it while SQLite asks for the
 * write lock. */
void guest_hooks_begin(struct guest_db *db);

/* Does the same for a new connection, if another one has just needed hooks. */
void guest_hooks_opened(struct guest_db *db);

/* Removes the hooks. Call it before the database file is closed. */
void guest_hooks_end(struct guest_db *db);

/* Returns true between these calls. The hooks then hold all of the connection's
 * results, even those of interposed calls. */
bool guest_hooks_are_on(const struct guest_db *db);

/* Returns the statement that is in sqlite3_step() or between two rows, if the
 * hooks know it. */
sqlite3_stmt *guest_hooks_statement(const struct guest_db *db);

/* Returns true if that statement may read uncommitted pages. */
bool guest_hooks_read_ahead(const struct guest_db *db);

/* See guest_results_end(). */
void guest_hooks_leave_chain(struct guest_db *db, bool unreported);

#endif
