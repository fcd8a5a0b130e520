/* The versions of SQLite that have the functions that the library calls. */
#ifndef VFS_CLIENT_GUEST_VERSION_H
#define VFS_CLIENT_GUEST_VERSION_H

#define SQLITE_VERSION_MIN 3032000    /* The VFS needs this version. */
#define TXN_STATE_VERSION_MIN 3034000 /* sqlite3_txn_state() */
#define DB_NAME_VERSION_MIN 3039000   /* sqlite3_db_name() */

#endif
