#include "base/drivers.h"

#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#include "base/listing.h"
#include "base/match.h"

#define RESTARTS "the program exits with status 75 before it writes again"
#define PYTHON_3_12 0x030c0000ul

const struct driver drivers[DRIVERS] = {
    [DRIVER_SQLX] =
        {.name = "sqlx",
         .thread = "sqlx-sqlite",
         .mark = "sqlx-sqlite",
         .needs_rollbacks = true,
         .effect = "outside a transaction, fetch_one with RETURNING can give a "
                   "row that is never committed. If it lacks Marmot's VFS and "
                   "a transaction fails, " RESTARTS,
         .remedy = "use fetch_all or a transaction for RETURNING, and let a "
                   "supervisor restart the program"},
    [DRIVER_JDBC] = {.name = "sqlite-jdbc",
                     .library = "libsqlitejdbc",
                     .mark = "org_sqlite_core_NativeDB",
                     .ignores_timeout = true,
                     .effect = "if BEGIN IMMEDIATE times out in an outage, or "
                               "a transaction fails without Marmot's "
                               "VFS, " RESTARTS,
                     .remedy = "let a supervisor restart the program"},
};

const struct driver *driver_of_thread(const char *name)
{
    for (const struct driver *d = drivers; d < drivers + DRIVERS; d++) {
        if (d->thread != NULL && starts_with(name, d->thread)) {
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

const struct driver *driver_of_process(pid_t pid)
{
    for (const struct driver *d = drivers; d < drivers + DRIVERS; d++) {
        if (d->library != NULL && driver_process_maps(pid, d->library)) {
            return d;
        }
    }
    return NULL;
}

bool driver_handles_failed_rollback(const char *module)
{
    static const char *const paths[] = {
        "/libsqlite3.", "/libsqlite3-",     "/libsqlcipher",
        "/@libsql",     "/libpython",       "/_sqlite3.",
        "/apsw",        "/sqlite3_native.", "/DBD/SQLite/"};

    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (strstr(module, paths[i]) != NULL) {
            return true;
        }
    }
    return false;
}

bool driver_abandons_statements(const void *code)
{
    Dl_info module;

    return dladdr(code, &module) != 0 &&
           strstr(module.dli_fname, "/@libsql") != NULL;
}

bool driver_may_be_python_without_autocommit(void)
{
    const unsigned long *version = dlsym(RTLD_DEFAULT, "Py_Version");

    return version != NULL && *version >= PYTHON_3_12;
}

/* PHP's fetchAll() and Perl's fetch drop the error of a later step. Go and Bun
 * report both errors. sqlx has already passed the row to another thread. */
enum driver_drops driver_dropped_errors(void)
{
    if (dlsym(RTLD_DEFAULT, "zend_throw_exception") != NULL ||
        dlsym(RTLD_DEFAULT, "perl_run") != NULL) {
        return DROPS_RESET_AND_STEP;
    }
    return dlsym(RTLD_DEFAULT, "_cgo_topofstack") != NULL ||
                   driver_process_maps(0, "/bin/bun") ||
                   driver_of_own_thread() == &drivers[DRIVER_SQLX]
               ? DROPS_NOTHING
               : DROPS_RESET;
}

bool driver_process_maps(pid_t pid, const char *text)
{
    char path[32] = "/proc/self/maps";

    if (pid != 0) {
        snprintf(path, sizeof path, "/proc/%d/maps", (int)pid);
    }
    return file_has_line_with(path, text);
}
