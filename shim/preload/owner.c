#include "shim/preload/owner.h"

_Thread_local struct owner owner_last;

const struct copy_calls *owner_calls(const void *connection, const void *caller,
                                     const char *name,
                                     struct copy_calls *unknown)
{
    if (!owner_is_last(connection)) {
        owner_last.vfs = owner_of(connection);
        owner_last.calls = copy_calls_by_vfs(owner_last.vfs);
    }
    if (owner_last.calls != NULL) {
        return owner_last.calls;
    }
    copy_calls_by_caller(caller, name, unknown);
    return unknown;
}
