/* A static program cannot load the client libraries, so it contains them. */
#include <sqlite3.h>
#include <stdio.h>

#include "cli/library.h"
#include "hosting/role/entry_points.h"
#include "shim/run/run.h"
#include "vfs/client/guest_settings.h"

int sqlite3_marmot_init(sqlite3 *db, char **message,
                        const sqlite3_api_routines *api);

int library_load_runner(struct library_runner *out)
{
    guest_settings_load(); /* `marmot doctor -run` has set MARMOT_LOG. */
    *out =
        (struct library_runner){marmot_preload_run, marmot_preload_supervise};
    return 0;
}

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
