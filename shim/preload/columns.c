#include "shim/preload/columns.h"

#include <stddef.h>

#include "shim/preload/owner.h"

#define EXPORT __attribute__((visibility("default")))
#define CALLER __builtin_return_address(0)

static bool may_replay(const struct copy_calls *c)
{
    return c->rows != NULL && !pointer_table_is_empty(c->rows->replays);
}

static struct sqlite3_value *replayed(const struct copy_calls *c,
                                      struct sqlite3_stmt *statement,
                                      int column)
{
    return may_replay(c) ? c->rows->value(statement, column) : NULL;
}

static int replayed_columns(const struct copy_calls *c,
                            struct sqlite3_stmt *statement)
{
    return may_replay(c) ? c->rows->columns(statement) : 0;
}

static void end_replay(const struct copy_calls *c,
                       struct sqlite3_stmt *statement)
{
    if (may_replay(c)) {
        c->rows->end(statement);
    }
}

/* ---- for a known copy ---------------------------------------------------- */

/* A function is missing only if a program without SQLite calls it. */
#define DEFINE_VALUE(type, name, arg)                                         \
    type columns_column_##name(const struct copy_calls *c,                    \
                               struct sqlite3_stmt *statement, int column)    \
    {                                                                         \
        struct sqlite3_value *value = replayed(c, statement, column);         \
                                                                              \
        if (value != NULL) {                                                  \
            return c->value_##name(value);                                    \
        }                                                                     \
        return c->column_##name != NULL ? c->column_##name(statement, column) \
                                        : 0;                                  \
    }
VALUE_FUNCTIONS(DEFINE_VALUE, )

struct sqlite3_value *columns_column_value(const struct copy_calls *c,
                                           struct sqlite3_stmt *statement,
                                           int column)
{
    struct sqlite3_value *value = replayed(c, statement, column);

    return value != NULL || c->column_value == NULL
               ? value
               : c->column_value(statement, column);
}

static int call(step_fn *function, struct sqlite3_stmt *statement)
{
    return function != NULL ? function(statement) : 0;
}

int columns_data_count(const struct copy_calls *c,
                       struct sqlite3_stmt *statement)
{
    int columns = replayed_columns(c, statement);

    return columns > 0 ? columns : call(c->data_count, statement);
}

int columns_stmt_busy(const struct copy_calls *c,
                      struct sqlite3_stmt *statement)
{
    return replayed_columns(c, statement) > 0 || call(c->stmt_busy, statement);
}

int columns_reset(const struct copy_calls *c, struct sqlite3_stmt *statement)
{
    end_replay(c, statement);
    return call(c->reset, statement);
}

int columns_finalize(const struct copy_calls *c, struct sqlite3_stmt *statement)
{
    end_replay(c, statement);
    return call(c->finalize, statement);
}

#define DEFINE_CHANGES(type, name, arg)                                     \
    type columns_##name(const struct copy_calls *c, struct sqlite3 *db)     \
    {                                                                       \
        type count = c->name != NULL ? c->name(db) : 0;                     \
                                                                            \
        return c->rows != NULL ? (type)c->rows->changes(db, count) : count; \
    }
CHANGES_FUNCTIONS(DEFINE_CHANGES, )

/* ---- the exported functions ---------------------------------------------- */

/* A scan calls these for every value, so the usual path is a few loads and one
 * jump. Everything else is in a function of its own. */
__attribute__((always_inline)) static inline bool is_usual(
    const struct sqlite3_stmt *statement)
{
    return owner_is_last(owner_of(statement)) && !may_replay(owner_last.calls);
}

#define EXPORT_COLUMN(type, name, arg)                                        \
    __attribute__((noinline)) static type find_column_##name(                 \
        struct sqlite3_stmt *statement, int column, const void *caller)       \
    {                                                                         \
        struct copy_calls unknown;                                            \
                                                                              \
        return columns_column_##name(                                         \
            owner_calls(owner_of(statement), caller, "sqlite3_column_" #name, \
                        &unknown),                                            \
            statement, column);                                               \
    }                                                                         \
    EXPORT type sqlite3_column_##name(struct sqlite3_stmt *, int);            \
    type sqlite3_column_##name(struct sqlite3_stmt *statement, int column)    \
    {                                                                         \
        return is_usual(statement)                                            \
                   ? owner_last.calls->column_##name(statement, column)       \
                   : find_column_##name(statement, column, CALLER);           \
    }
COLUMN_FUNCTIONS(EXPORT_COLUMN, )

/* SQLite returns 0 for a null statement, which belongs to no copy. */
#define EXPORT_OTHER(name, arg)                                              \
    __attribute__((noinline)) static int find_##name(                        \
        struct sqlite3_stmt *statement, const void *caller)                  \
    {                                                                        \
        struct copy_calls unknown;                                           \
                                                                             \
        return statement == NULL                                             \
                   ? 0                                                       \
                   : columns_##name(owner_calls(owner_of(statement), caller, \
                                                "sqlite3_" #name, &unknown), \
                                    statement);                              \
    }                                                                        \
    EXPORT step_fn sqlite3_##name;                                           \
    int sqlite3_##name(struct sqlite3_stmt *statement)                       \
    {                                                                        \
        return is_usual(statement) ? owner_last.calls->name(statement)       \
                                   : find_##name(statement, CALLER);         \
    }
ROW_FUNCTIONS(EXPORT_OTHER, )

#define EXPORT_CHANGES(type, name, arg)                               \
    EXPORT type sqlite3_##name(struct sqlite3 *);                     \
    type sqlite3_##name(struct sqlite3 *db)                           \
    {                                                                 \
        struct copy_calls unknown;                                    \
                                                                      \
        return columns_##name(                                        \
            owner_calls(db, CALLER, "sqlite3_" #name, &unknown), db); \
    }
CHANGES_FUNCTIONS(EXPORT_CHANGES, )
