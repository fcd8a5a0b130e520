/* Finds the copy of SQLite that owns a connection.
 *
 * A process can have several copies of SQLite, and each call must reach the
 * copy that owns the connection. The caller's address does not identify that
 * copy, because an extension calls through a table of pointers. Instead, the
 * first member of a connection points to its VFS, and each copy has its own
 * list of those. If no copy matches, the call goes where it would have gone
 * without this library. */
#ifndef SHIM_PRELOAD_OWNER_H
#define SHIM_PRELOAD_OWNER_H

#include <string.h>

#include "shim/preload/copies.h"

/* The copy that this thread has used last. The TLS model must stay dynamic:
 * dlopen() has little static TLS, which other libraries need. */
extern _Thread_local struct owner {
    const void *vfs;
    const struct copy_calls *calls;
} owner_last;

/* Returns the connection of a statement, or the VFS of a connection. Both have
 * been the first member since SQLite 3.5. */
static inline void *owner_of(const void *object)
{
    void *member = NULL;

    if (object != NULL) {
        memcpy((void *)&member, object, sizeof member);
    }
    return member;
}

static inline bool owner_is_last(const void *connection)
{
    return owner_last.calls != NULL && owner_last.vfs == owner_of(connection);
}

/* Returns the functions for a connection. If it belongs to no known copy, only
 * the function `name` is looked up into *unknown. */
const struct copy_calls *owner_calls(const void *connection, const void *caller,
                                     const char *name,
                                     struct copy_calls *unknown);

#endif
