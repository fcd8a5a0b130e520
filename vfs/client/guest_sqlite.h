/* SQLite's API for the guest part, by either of two ways: linked, or through
 * the table of functions that the program's SQLite hands to an extension. */
#ifndef VFS_GUEST_SQLITE_H
#define VFS_GUEST_SQLITE_H

#ifdef MARMOT_EXTENSION
#include <sqlite3ext.h>
extern const sqlite3_api_routines *sqlite3_api; /* in guest_extension.c */
#else
#include <sqlite3.h>
#endif

#include "vfs/client/marmot.h"

/* The first version of SQLite that has sqlite3_db_name(). */
#define DB_NAME_VERSION_MIN 3039000
/* The same for sqlite3_txn_state(). */
#define TXN_STATE_VERSION_MIN 3034000

#endif
