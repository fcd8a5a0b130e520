/* Holds back the results of statements that depend on an uncommitted
 * transaction.
 *
 * A connection in a group-commit chain (replication/commit/chain.h) reads pages
 * of transactions that may still fail. A VFS cannot delay or change the result
 * of a statement, so the preloaded library routes the program's calls through
 * the functions below (shim/preload/statements.c), which apply the rule of
 * guest_hold.h. A connection whose calls do not arrive here uses guest_hooks.h.
 *
 * If the earlier transaction fails, the connection's own transaction is rolled
 * back and the call returns SQLITE_INTERRUPT in place of the held result.
 *
 * `step` is SQLite's own function, not the interposed one. */
#ifndef VFS_GUEST_RESULTS_H
#define VFS_GUEST_RESULTS_H

#include "vfs/client/pointer_table.h"
#include "wire/trace.h"

struct guest_db;
struct sqlite3;
struct sqlite3_stmt;
struct sqlite3_value;

typedef int step_fn(struct sqlite3_stmt *statement);
typedef unsigned char *serialize_fn(struct sqlite3 *connection,
                                    const char *schema, long long *size,
                                    unsigned flags);

/* The entry points for the preloaded library. */
struct guest_results {
    /* Replaces sqlite3_step. */
    int (*step)(step_fn *step, struct sqlite3_stmt *statement);
    /* Replaces sqlite3_exec without a callback and stores its result in *rc.
     * Returns false, and does nothing, if the database is not replicated. */
    bool (*exec)(step_fn *step, struct sqlite3 *connection, const char *sql,
                 char **message, int *rc);
    /* Precedes any other call that returns data. Waits until the pages that
     * the connection has cached are committed. If the result is not SQLITE_OK,
     * the call must not be made, and *message is set unless `message` is
     * NULL. */
    int (*before_read)(step_fn *step, struct sqlite3 *connection,
                       char **message);
    /* Reports that some code in this process calls SQLite directly. From then
     * on, a connection needs hooks to join a chain. */
    void (*bypassed)(void);
};

/* libmarmot.so exports the table under this name. A change of its layout needs
 * a new name. */
#define GUEST_RESULTS_SYMBOL "marmot_results_v1"
extern const struct guest_results marmot_results_v1;

/* The entry points for a preloaded library that also interposes the column
 * functions (guest_replay.h). */
struct guest_rows {
    /* Replaces guest_results.step. Unless `may_replay`, no replay begins. */
    int (*step)(step_fn *step, struct sqlite3 *connection,
                struct sqlite3_stmt *statement, bool may_replay);
    /* While this table is empty, the functions below have no effect. */
    const struct pointer_table *replays;
    /* Returns a value of the replayed row, or NULL if there is none. */
    struct sqlite3_value *(*value)(struct sqlite3_stmt *statement, int column);
    /* Returns the number of values in the replayed row, or 0 without one. */
    int (*columns)(struct sqlite3_stmt *statement);
    /* Precedes sqlite3_reset and sqlite3_finalize. */
    void (*end)(struct sqlite3_stmt *statement);
    /* Corrects the result of sqlite3_changes, also after the last replay. */
    long long (*changes)(struct sqlite3 *connection, long long reported);
};
#define GUEST_ROWS_SYMBOL "marmot_rows_v1"
extern const struct guest_rows marmot_rows_v1;

/* Replaces sqlite3_serialize, which `serialize` points to. If the earlier
 * transaction fails, it returns NULL and sets *size to -1. The connection's own
 * transaction stays open, and its COMMIT fails. */
typedef unsigned char *guest_serialize_fn(serialize_fn *serialize,
                                          struct sqlite3 *connection,
                                          const char *schema, long long *size,
                                          unsigned flags);
#define GUEST_SERIALIZE_SYMBOL "marmot_serialize_v1"
guest_serialize_fn marmot_serialize_v1;

/* Returns GROUP_JOINS if every result of this connection can be held back, and
 * otherwise the reason. Call it while SQLite asks for a lock. */
enum group_obstacle guest_results_obstacle(struct guest_db *db);

/* Returns true inside a call of guest_results.step on this connection. */
bool guest_results_in_step(const struct guest_db *db);

/* Returns true if the running statement is known to write. */
bool guest_results_step_writes(const struct guest_db *db);

/* Returns true if the running statement may read uncommitted pages, because its
 * result can still be held afterwards. */
bool guest_results_read_ahead(const struct guest_db *db);

/* The connection has taken the write lock of `db`. */
void guest_results_note_lock(const struct guest_db *db);

/* A method of the VFS returns the error `rc` for `db`, and no part of the
 * transaction has committed. */
void guest_results_note_error(struct guest_db *db, int rc);

/* The connection has taken the write lock in a chain. */
void guest_results_begin(struct guest_db *db);
/* The connection has released that lock, and db->chain.shows is decided.
 * `unreported` is true if the transaction has read pages that turned out not to
 * be committed, and SQLite is not going to report an error for that. */
void guest_results_end(struct guest_db *db, bool unreported);

#endif
