#include "base/drivers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#define RESTARTS "the program exits with status 75 before it writes again"

const struct driver drivers[DRIVERS] = {
    [DRIVER_SQLX] =
        {.name = "sqlx",
         .thread = "sqlx-sqlite",
         .mark = "sqlx-sqlite",
         .loses_track = true,
         .needs_rollbacks = true,
         .bug = "https://github.com/transact-rs/sqlx/issues/4031",
         .effect = "after a failed transaction, " RESTARTS
                   ". RETURNING outside a transaction can give a row that is "
                   "never committed",
         .remedy = "let a supervisor restart it, or use sqlx 0.9 with "
                   "MARMOT_AFTER_FAILURE=continue. Put RETURNING into a "
                   "transaction"},
    [DRIVER_JDBC] = {.name = "sqlite-jdbc",
                     .library = "libsqlitejdbc",
                     .mark = "org_sqlite_core_NativeDB",
                     .loses_track = true,
                     .ignores_timeout = true,
                     .bug = "https://github.com/xerial/sqlite-jdbc/issues/683",
                     .effect =
                         "after a failed transaction, or a busy timeout in an "
                         "outage, " RESTARTS,
                     .remedy =
                         "let a supervisor restart it. To avoid restarts, give "
                         "HikariCP 7 an SQLExceptionOverride that returns "
                         "MUST_EVICT, and set MARMOT_AFTER_FAILURE=continue. "
                         "With a shared SQLite or the extension, omit "
                         "transaction_mode=IMMEDIATE"},
    [DRIVER_BETTER_SQLITE3] =
        {.name = "better-sqlite3",
         .library = "better_sqlite3.node",
         .mark = "better_sqlite3",
         .effect = "outside a transaction, get() on a statement with RETURNING "
                   "can give a row that is never committed",
         .remedy = "use all() for such a statement, or a transaction"},
};

const struct driver *driver_of_thread(const char *name)
{
    for (const struct driver *d = drivers; d < drivers + DRIVERS; d++) {
        if (d->thread != NULL &&
            strncmp(name, d->thread, strlen(d->thread)) == 0) {
            return d;
        }
    }
    return NULL;
}

const struct driver *driver_of_own_thread(void)
{
    static _Thread_local const struct driver *driver;
    static _Thread_local bool is_known;

    if (!is_known) {
        char name[17] = "";

        (void)prctl(PR_GET_NAME, name);
        driver = driver_of_thread(name);
        is_known = true;
    }
    return driver;
}

bool driver_process_maps(pid_t pid, const char *text)
{
    char path[32] = "/proc/self/maps", *line = NULL;
    bool found = false;
    size_t size = 0;
    FILE *maps;

    if (pid != 0) {
        snprintf(path, sizeof path, "/proc/%d/maps", (int)pid);
    }
    maps = fopen(path, "re");
    if (maps == NULL) {
        return false;
    }
    while (!found && getline(&line, &size, maps) > 0) {
        found = strstr(line, text) != NULL;
    }
    free(line);
    fclose(maps);
    return found;
}
