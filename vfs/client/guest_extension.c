/* Entry points of libmarmot.so as a loadable extension. It stays loaded, since
 * its VFS is used until the process ends. */
#ifdef MARMOT_EXTENSION
#include <sqlite3ext.h>
#include <stddef.h>
SQLITE_EXTENSION_INIT1
#include "vfs/client/guest_singleton.h"
#include "vfs/client/guest_version.h"
#include "vfs/client/guest_vfs.h"
#include "vfs/client/marmot.h"

#define EXPORT __attribute__((visibility("default")))

EXPORT int sqlite3_marmot_init(sqlite3 *db, char **message,
                               const sqlite3_api_routines *api);
EXPORT int sqlite3_extension_init(sqlite3 *db, char **message,
                                  const sqlite3_api_routines *api);

int sqlite3_marmot_init(sqlite3 *db, char **message,
                        const sqlite3_api_routines *api)
{
    int rc;

    (void)db;
    if (sqlite3_api != NULL && sqlite3_api != api) {
        if (api->vfs_find("marmot") != NULL) {
            return SQLITE_OK; /* by LD_PRELOAD, which has one for each */
        }
        *message = api->mprintf(
            "marmot already works with another copy of SQLite in this process");
        return SQLITE_ERROR;
    }
    if (api->libversion_number() < SQLITE_VERSION_MIN) {
        *message = api->mprintf("marmot needs SQLite 3.32.0 or newer");
        return SQLITE_ERROR;
    }
    SQLITE_EXTENSION_INIT2(api);
    guest_singleton_read_helper();
    /* If another copy of this library serves this SQLite, it continues to. */
    rc = api->vfs_find("marmot") != NULL ? marmot_register(0)
                                         : guest_vfs_register(0);
    return rc == SQLITE_OK ? SQLITE_OK_LOAD_PERMANENTLY : rc;
}

int sqlite3_extension_init(sqlite3 *db, char **message,
                           const sqlite3_api_routines *api)
{
    return sqlite3_marmot_init(db, message, api);
}
#endif
