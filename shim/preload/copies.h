/* The copies of SQLite in this process: each has a list of VFSs of its own.
 *
 * The first time that the program opens a database through a copy, libmarmot.so
 * (from the folder of this library) is loaded into it as an extension, and its
 * VFS is made the default. Each later time the default is looked at again:
 * sqlite3_shutdown() takes it away. A copy that was seen stays loaded. */
#ifndef SHIM_COPIES_H
#define SHIM_COPIES_H

#include <stdbool.h>

#include "vfs/chain/guest_results.h"

struct sqlite3;
struct sqlite3_blob;
struct copy;

typedef int row_fn(void *arg, int count, char **values, char **names);
typedef int exec_fn(struct sqlite3 *db, const char *sql, row_fn *row, void *arg,
                    char **message);
typedef int get_table_fn(struct sqlite3 *db, const char *sql, char ***table,
                         int *rows, int *columns, char **message);
typedef int blob_open_fn(struct sqlite3 *db, const char *schema,
                         const char *table, const char *column, long long row,
                         int writable, struct sqlite3_blob **blob);

typedef int prepare_fn(struct sqlite3 *db, const void *sql, int bytes,
                       struct sqlite3_stmt **statement, const void **tail);
typedef int prepare_v3_fn(struct sqlite3 *db, const void *sql, int bytes,
                          unsigned flags, struct sqlite3_stmt **statement,
                          const void **tail);

/* The other functions of one copy that begin.c calls. */
struct copy_begin {
    const char *(*sql)(struct sqlite3_stmt *statement);
    const char *(*db_name)(struct sqlite3 *db, int number);
    const char *(*db_filename)(struct sqlite3 *db, const char *schema);
    int (*db_readonly)(struct sqlite3 *db, const char *schema);
};

/* These lists call X for each function that columns.c interposes, and pass on
 * `arg`. The first has the result type and the suffix of each sqlite3_column_*
 * for which there is an sqlite3_value_*. */
// clang-format off
#define VALUE_FUNCTIONS(X, arg)         \
    X(const void *, blob, arg)          \
    X(int, bytes, arg)                  \
    X(int, bytes16, arg)                \
    X(double, double, arg)              \
    X(int, int, arg)                    \
    X(long long, int64, arg)            \
    X(const unsigned char *, text, arg) \
    X(const void *, text16, arg)        \
    X(int, type, arg)
#define COLUMN_FUNCTIONS(X, arg) \
    VALUE_FUNCTIONS(X, arg) X(struct sqlite3_value *, value, arg)
#define ROW_FUNCTIONS(X, arg) \
    X(data_count, arg) X(stmt_busy, arg) X(reset, arg) X(finalize, arg)
#define CHANGES_FUNCTIONS(X, arg) \
    X(int, changes, arg) X(long long, changes64, arg)
// clang-format on

#define COLUMN_MEMBER(type, name, arg) \
    type (*column_##name)(struct sqlite3_stmt * statement, int column);
#define VALUE_MEMBER(type, name, arg) \
    type (*value_##name)(struct sqlite3_value * value);
#define ROW_MEMBER(name, arg) step_fn *name;
/* NOLINTNEXTLINE(bugprone-macro-parentheses): `name` is a declarator. */
#define CHANGES_MEMBER(type, name, arg) type (*name)(struct sqlite3 * db);

/* The functions of one copy that statements.c and columns.c interpose. */
struct copy_calls {
    step_fn *step;
    exec_fn *exec;
    get_table_fn *get_table;
    blob_open_fn *blob_open;
    serialize_fn *serialize;
    prepare_fn *prepare, *prepare_v2, *prepare16, *prepare16_v2;
    prepare_v3_fn *prepare_v3, *prepare16_v3;
    COLUMN_FUNCTIONS(COLUMN_MEMBER, )
    VALUE_FUNCTIONS(VALUE_MEMBER, )
    ROW_FUNCTIONS(ROW_MEMBER, )
    CHANGES_FUNCTIONS(CHANGES_MEMBER, )
    struct copy_begin begin;
    const struct guest_rows *rows;       /* NULL without libmarmot.so. */
    const struct guest_results *results; /* NULL without libmarmot.so. */
    guest_serialize_fn *guest_serialize; /* NULL without libmarmot.so. */
};

/* Returns the copy that this function of SQLite belongs to. Returns NULL for a
 * function of this library, or if there is no memory. */
struct copy *copy_of(const void *function);

/* Returns true if another copy defines `name` in the global scope. The program
 * must not call `function` before copy_of() has separated the two copies. */
bool copy_is_shadowed(const void *function, const char *name);

/* Have the VFS in it before anything is opened; it initialises SQLite. */
void copy_prepare(struct copy *copy);

/* Reports that some code calls this prepared copy without going through
 * statements.c. Its connections then do not take part in group commit. */
void copy_bypassed(const struct copy *copy);

/* Returns the functions of the copy, which need not be prepared. */
const struct copy_calls *copy_calls(const struct copy *copy);
/* Returns the functions of the copy in which `vfs` is registered, or NULL. */
const struct copy_calls *copy_calls_by_vfs(const void *vfs);
/* Looks up the function `name` that the code at `caller` is linked to. All
 * other members of *calls become NULL. */
void copy_calls_by_caller(const void *caller, const char *name,
                          struct copy_calls *calls);

/* The functions of SQLite that these are named after. */
int copy_open(struct copy *copy, const char *name, struct sqlite3 **db);
int copy_open16(struct copy *copy, const void *name, struct sqlite3 **db);
int copy_open_v2(struct copy *copy, const char *name, struct sqlite3 **db,
                 int flags, const char *vfs);

#endif
