/* LD_PRELOAD: interposes the functions that read or end a statement's current
 * row, so that they see a replayed row (vfs/chain/guest_replay.h). Each goes
 * straight to SQLite unless some statement is being replayed. */
#ifndef SHIM_PRELOAD_COLUMNS_H
#define SHIM_PRELOAD_COLUMNS_H

#include "shim/preload/copies.h"

/* Each takes the place of the SQLite function with the same suffix, for a
 * caller that knows which copy of SQLite owns the statement. */
#define DECLARE_COLUMN(type, name, arg)                    \
    type columns_column_##name(const struct copy_calls *c, \
                               struct sqlite3_stmt *statement, int column);
#define DECLARE_OTHER(name, arg)                   \
    int columns_##name(const struct copy_calls *c, \
                       struct sqlite3_stmt *statement);
#define DECLARE_CHANGES(type, name, arg) \
    type columns_##name(const struct copy_calls *c, struct sqlite3 *db);
CHANGES_FUNCTIONS(DECLARE_CHANGES, )
COLUMN_FUNCTIONS(DECLARE_COLUMN, )
ROW_FUNCTIONS(DECLARE_OTHER, )

#endif
