/* Interposes the SQLite functions that compile SQL or return results. A process
 * can have several copies of SQLite, so each function first finds the copy that
 * owns the connection (owner.h), and then calls that copy.
 *
 * In a group commit, a result can depend on a transaction that may still fail,
 * so libmarmot.so may have to hold it back (vfs/chain/guest_results.h). If that
 * library serves the copy:
 *
 * - it runs sqlite3_step(), sqlite3_serialize(), and sqlite3_exec() without a
 *   callback; and
 * - the other calls that read first wait until the connection's cached pages
 *   are committed, and fail if that commit fails.
 *
 * SQL text and new statements also pass through begin.h. */
#include "shim/preload/statements.h"

#include <stddef.h>
#include <stdlib.h>

#include "shim/lookup.h"
#include "shim/preload/begin.h"
#include "shim/preload/copies.h"
#include "shim/preload/owner.h"

#define EXPORT __attribute__((visibility("default")))
#define CALLER __builtin_return_address(0)

enum { SQLITE_OK = 0, SQLITE_MISUSE = 21 };

EXPORT step_fn sqlite3_step;
EXPORT exec_fn sqlite3_exec;
EXPORT get_table_fn sqlite3_get_table;
EXPORT blob_open_fn sqlite3_blob_open;
EXPORT serialize_fn sqlite3_serialize;
EXPORT prepare_fn sqlite3_prepare, sqlite3_prepare_v2;
EXPORT prepare_fn sqlite3_prepare16, sqlite3_prepare16_v2;
EXPORT prepare_v3_fn sqlite3_prepare_v3, sqlite3_prepare16_v3;

/* SQLite's own sqlite3_exec may call the interposed sqlite3_step, but inlined
 * column functions. It reports a failed commit anyway, so it needs no replay.
 */
static _Thread_local unsigned exec_depth;

int statements_step(const struct copy_calls *c, struct sqlite3_stmt *statement)
{
    if (c->step == NULL) {
        return SQLITE_MISUSE;
    }
    if (c->rows != NULL) {
        return c->rows->step(c->step, owner_of(statement), statement,
                             exec_depth == 0);
    }
    return c->results != NULL ? c->results->step(c->step, statement)
                              : c->step(statement);
}

__attribute__((noinline)) static int find_and_step(
    struct sqlite3_stmt *statement, const void *caller)
{
    struct copy_calls unknown;

    return statements_step(
        owner_calls(owner_of(statement), caller, "sqlite3_step", &unknown),
        statement);
}

/* Both calls are tail calls. A read returns from system calls through every
 * frame that is left here, and the processor mispredicts each such return. */
int sqlite3_step(struct sqlite3_stmt *statement)
{
    return owner_is_last(owner_of(statement))
               ? statements_step(owner_last.calls, statement)
               : find_and_step(statement, CALLER);
}

static int before_read(const struct copy_calls *c, struct sqlite3 *db,
                       char **message)
{
    return c->results != NULL ? c->results->before_read(c->step, db, message)
                              : SQLITE_OK;
}

static int exec(const struct copy_calls *c, struct sqlite3 *db, const char *sql,
                row_fn *row, void *arg, char **message)
{
    int rc;

    if (c->results != NULL && row == NULL &&
        c->results->exec(c->step, db, sql, message, &rc)) {
        return rc;
    }
    rc = c->exec == NULL ? SQLITE_MISUSE : before_read(c, db, message);
    if (rc == SQLITE_OK) {
        exec_depth++;
        rc = c->exec(db, sql, row, arg, message);
        exec_depth--;
    }
    return rc;
}

int statements_exec(const struct copy_calls *c, struct sqlite3 *db,
                    const char *sql, row_fn *row, void *arg, char **message)
{
    char *rewritten = begin_rewrite(c, db, sql);
    int rc =
        exec(c, db, rewritten != NULL ? rewritten : sql, row, arg, message);

    free(rewritten);
    return rc;
}

int sqlite3_exec(struct sqlite3 *db, const char *sql, row_fn *row, void *arg,
                 char **message)
{
    struct copy_calls unknown;

    return statements_exec(owner_calls(db, CALLER, __func__, &unknown), db, sql,
                           row, arg, message);
}

int statements_get_table(const struct copy_calls *c, struct sqlite3 *db,
                         const char *sql, struct table_result out,
                         char **message)
{
    int rc = c->get_table == NULL ? SQLITE_MISUSE : before_read(c, db, message);

    if (rc == SQLITE_OK) {
        char *rewritten = begin_rewrite(c, db, sql);

        exec_depth++;
        rc = c->get_table(db, rewritten != NULL ? rewritten : sql, out.table,
                          out.rows, out.columns, message);
        exec_depth--;
        free(rewritten);
        return rc;
    }
    *out.table = NULL;
    if (out.rows != NULL) {
        *out.rows = 0;
    }
    if (out.columns != NULL) {
        *out.columns = 0;
    }
    return rc;
}

int sqlite3_get_table(struct sqlite3 *db, const char *sql, char ***table,
                      int *rows, int *columns, char **message)
{
    struct copy_calls unknown;

    return statements_get_table(
        owner_calls(db, CALLER, __func__, &unknown), db, sql,
        (struct table_result){table, rows, columns}, message);
}

int statements_blob_open(const struct copy_calls *c, struct sqlite3 *db,
                         struct blob_address at, int writable,
                         struct sqlite3_blob **blob)
{
    int rc = c->blob_open == NULL ? SQLITE_MISUSE : before_read(c, db, NULL);

    if (rc != SQLITE_OK) {
        *blob = NULL;
        return rc;
    }
    return c->blob_open(db, at.schema, at.table, at.column, at.row, writable,
                        blob);
}

int sqlite3_blob_open(struct sqlite3 *db, const char *schema, const char *table,
                      const char *column, long long row, int writable,
                      struct sqlite3_blob **blob)
{
    struct copy_calls unknown;

    return statements_blob_open(
        owner_calls(db, CALLER, __func__, &unknown), db,
        (struct blob_address){schema, table, column, row}, writable, blob);
}

unsigned char *statements_serialize(const struct copy_calls *c,
                                    struct sqlite3 *db, const char *schema,
                                    long long *size, unsigned flags)
{
    if (c->serialize == NULL) {
        return NULL;
    }
    return c->guest_serialize != NULL && db != NULL
               ? c->guest_serialize(c->serialize, db, schema, size, flags)
               : c->serialize(db, schema, size, flags);
}

unsigned char *sqlite3_serialize(struct sqlite3 *db, const char *schema,
                                 long long *size, unsigned flags)
{
    struct copy_calls unknown;

    return statements_serialize(owner_calls(db, CALLER, __func__, &unknown), db,
                                schema, size, flags);
}

static int prepared(const struct copy_calls *c, struct sqlite3 *db,
                    struct sqlite3_stmt **statement, int rc)
{
    return rc == SQLITE_OK ? begin_prepared(c, db, statement) : rc;
}

int sqlite3_prepare(struct sqlite3 *db, const void *sql, int bytes,
                    struct sqlite3_stmt **statement, const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare == NULL
               ? SQLITE_MISUSE
               : prepared(c, db, statement,
                          c->prepare(db, sql, bytes, statement, tail));
}

int sqlite3_prepare_v2(struct sqlite3 *db, const void *sql, int bytes,
                       struct sqlite3_stmt **statement, const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare_v2 == NULL
               ? SQLITE_MISUSE
               : prepared(c, db, statement,
                          c->prepare_v2(db, sql, bytes, statement, tail));
}

int sqlite3_prepare_v3(struct sqlite3 *db, const void *sql, int bytes,
                       unsigned flags, struct sqlite3_stmt **statement,
                       const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare_v3 == NULL ? SQLITE_MISUSE
                                 : prepared(c, db, statement,
                                            c->prepare_v3(db, sql, bytes, flags,
                                                          statement, tail));
}

int sqlite3_prepare16(struct sqlite3 *db, const void *sql, int bytes,
                      struct sqlite3_stmt **statement, const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare16 == NULL
               ? SQLITE_MISUSE
               : prepared(c, db, statement,
                          c->prepare16(db, sql, bytes, statement, tail));
}

int sqlite3_prepare16_v2(struct sqlite3 *db, const void *sql, int bytes,
                         struct sqlite3_stmt **statement, const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare16_v2 == NULL
               ? SQLITE_MISUSE
               : prepared(c, db, statement,
                          c->prepare16_v2(db, sql, bytes, statement, tail));
}

int sqlite3_prepare16_v3(struct sqlite3 *db, const void *sql, int bytes,
                         unsigned flags, struct sqlite3_stmt **statement,
                         const void **tail)
{
    struct copy_calls unknown;
    const struct copy_calls *c = owner_calls(db, CALLER, __func__, &unknown);

    return c->prepare16_v3 == NULL
               ? SQLITE_MISUSE
               : prepared(
                     c, db, statement,
                     c->prepare16_v3(db, sql, bytes, flags, statement, tail));
}
