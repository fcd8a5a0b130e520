/* Holds the rows of a long replay (guest_replay.h) in a temporary database.
 *
 * SQLite then keeps only its page cache in memory, as it does for the rows of
 * RETURNING itself, and converts each value by its own rules. */
#ifndef VFS_CHAIN_GUEST_SPILL_H
#define VFS_CHAIN_GUEST_SPILL_H

#include "vfs/client/guest_sqlite.h"

/* A zeroed struct is empty. */
struct guest_spill {
    sqlite3 *connection;
    sqlite3_stmt *insert;
    sqlite3_stmt *rows; /* After the last row is added, step it to read them. */
};

/* Appends the current row of `source`. Returns false if that fails. */
bool guest_spill_add(struct guest_spill *spill, sqlite3_stmt *source);
void guest_spill_close(struct guest_spill *spill);

#endif
