/* SQLite's API for the guest part, by either of two ways: linked, or through
 * the table of functions that the program's SQLite hands to an extension.
 *
 * SQLite's build options leave null pointers in that table. Of the functions
 * that the library calls, this concerns only those that are wrapped below. */
#ifndef VFS_GUEST_SQLITE_H
#define VFS_GUEST_SQLITE_H

#include <stddef.h>

#ifdef MARMOT_EXTENSION
#include <sqlite3ext.h>
extern const sqlite3_api_routines *sqlite3_api; /* in guest_extension.c */
#else
#include <sqlite3.h>
#endif

#include "vfs/client/guest_version.h"
#include "vfs/client/marmot.h"

/* With SQLITE_THREADSAFE=0, no connection has a mutex. */
static inline void guest_sqlite_enter(sqlite3 *connection)
{
    sqlite3_mutex *mutex = sqlite3_db_mutex(connection);

    if (mutex != NULL) {
        sqlite3_mutex_enter(mutex);
    }
}

static inline void guest_sqlite_leave(sqlite3 *connection)
{
    sqlite3_mutex *mutex = sqlite3_db_mutex(connection);

    if (mutex != NULL) {
        sqlite3_mutex_leave(mutex);
    }
}

/* Returns false if SQLITE_OMIT_TRACE has removed sqlite3_trace_v2(). */
static inline bool guest_sqlite_can_trace(void)
{
#ifdef MARMOT_EXTENSION
    return sqlite3_api->trace_v2 != NULL;
#else
    return true;
#endif
}

/* Returns false if SQLITE_OMIT_PROGRESS_CALLBACK has removed that handler. */
static inline bool guest_sqlite_has_progress(void)
{
#ifdef MARMOT_EXTENSION
    return sqlite3_api->progress_handler != NULL;
#else
    return true;
#endif
}

#endif
