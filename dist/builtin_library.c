/* A static program cannot load the extension, so it contains it. */
#include <sqlite3.h>
#include <stdio.h>

#include "cli/library.h"

int sqlite3_marmot_init(sqlite3 *db, char **message,
                        const sqlite3_api_routines *api);

/* An automatic extension may only succeed with SQLITE_OK. */
static int init(sqlite3 *db, char **message, const sqlite3_api_routines *api)
{
    int rc = sqlite3_marmot_init(db, message, api);

    return rc == SQLITE_OK_LOAD_PERMANENTLY ? SQLITE_OK : rc;
}

bool library_load_vfs(sqlite3 **loader, char *why, size_t size)
{
    bool loaded = sqlite3_auto_extension((void (*)(void))init) == SQLITE_OK &&
                  sqlite3_open(":memory:", loader) == SQLITE_OK;

    sqlite3_cancel_auto_extension((void (*)(void))init);
    if (!loaded) {
        snprintf(why, size, "cannot register the VFS: %s",
                 sqlite3_errmsg(*loader));
    }
    return loaded;
}
