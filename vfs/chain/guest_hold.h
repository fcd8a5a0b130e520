/* Decides which results wait for the earlier transactions of a chain, and
 * replaces a result if those transactions fail.
 *
 * A result is *held* if the transaction has read a page of an uncommitted
 * predecessor, and the program could act on the result without committing:
 *
 *   an error, such as a failed constraint          held
 *   a row of a query, or the end of its rows       held
 *   a write that changed no row                    held
 *   the end of the transaction                     held (guest_chain.c)
 *   a write that changed rows, and its RETURNING   not held
 *   BEGIN, SAVEPOINT, RELEASE                      not held
 *
 * A write that changed rows is provisional anyway, and both COMMIT and ROLLBACK
 * report a failed predecessor. This exception lets writers share a sync.
 * MARMOT_RESULTS=provisional extends it to every successful statement between
 * BEGIN and the end of the transaction.
 *
 * guest_results.h applies this rule to interposed calls, and guest_hooks.h to
 * all others. Every function needs the connection's mutex. */
#ifndef VFS_CHAIN_GUEST_HOLD_H
#define VFS_CHAIN_GUEST_HOLD_H

#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_db.h"

/* The results of one statement that are held. Each includes the one before. */
enum hold_rule { HOLD_ERRORS, HOLD_NO_CHANGE, HOLD_ALL };

enum hold_rule guest_hold_rule(sqlite3_stmt *statement);

/* Returns NULL if the main database is not replicated. */
struct guest_db *guest_hold_main_database(sqlite3 *connection);

/* Returns true if the connection has an attached or temporary database. */
bool guest_hold_has_other_databases(sqlite3 *connection);

/* Returns true if the connection is writing to `db`, which may be NULL, in a
 * chain. */
bool guest_hold_is_chained(struct guest_db *db);

/* Waits until the pages that the transaction has read are committed. Returns
 * false if they never will be. `db` may be NULL. */
bool guest_hold_wait(struct guest_db *db);

/* Waits if the result `rc` of a step is held. Returns true if it must be
 * replaced. `lost` is true if the step has already met a failed predecessor. */
bool guest_hold_result(struct guest_db *db, sqlite3_stmt *statement, int rc,
                       bool lost);

/* Rolls back, and leaves SQLITE_INTERRUPT as the error of the connection and of
 * `statement`, which may be NULL. If an authorizer denies queries, `statement`
 * is only reset. */
void guest_hold_interrupt(step_fn *step, sqlite3 *connection,
                          sqlite3_stmt *statement);

/* Does the same, and grants a spare rollback (guest_rollback.h) if one is due.
 * `in_transaction` is true if the program believes in an open transaction. */
void guest_hold_fail(step_fn *step, sqlite3 *connection,
                     sqlite3_stmt *statement, bool in_transaction);

#endif
