#include "vfs/client/guest_driver.h"

#include <string.h>

#include "base/clock.h"
#include "base/drivers.h"
#include "vfs/chain/guest_results.h"
#include "vfs/client/guest_db.h"
#include "vfs/client/guest_restart.h"

/* commit() asks for the write lock again within this time. */
#define NEXT_BEGIN_US 250000u

/* Returns the running statement for which `matches` is true, or NULL. */
static sqlite3_stmt *find_running(sqlite3 *connection,
                                  bool (*matches)(sqlite3_stmt *))
{
    sqlite3_stmt *s = NULL;

    do {
        s = sqlite3_next_stmt(connection, s);
    } while (s != NULL && !(sqlite3_stmt_busy(s) && matches(s)));
    return s;
}

/* ---- RETURNING ----------------------------------------------------------- */

static bool has_returning(sqlite3_stmt *statement)
{
    return !sqlite3_stmt_readonly(statement) &&
           sqlite3_column_count(statement) > 0 &&
           !guest_rollback_has_keyword(statement, "pragma");
}

/* SQLite turns expanded SQL into a comment while one sqlite3_step() runs inside
 * another. The statement that calls this function is the newest one. */
static void is_nested(sqlite3_context *context, int count,
                      sqlite3_value **values)
{
    char *sql = sqlite3_expanded_sql(
        sqlite3_next_stmt(sqlite3_context_db_handle(context), NULL));

    (void)count, (void)values;
    sqlite3_result_int(context, sql != NULL && sql[0] == '-');
    sqlite3_free(sql);
}

/* Returns true if the caller is known to be inside sqlite3_step(), which will
 * report the error. Only a nested statement can tell. It reads no table, so it
 * does not disturb the commit, but it must not wait for a shared cache. */
static bool is_in_step(const struct guest_db *db)
{
    sqlite3 *connection = *db->client.user;
    sqlite3_stmt *probe = NULL, *hooked = guest_hooks_statement(db);
    bool in_step;

    /* The hooks see a reset begin. A failed chain would interrupt the probe. */
    if (hooked != NULL && has_returning(hooked)) {
        return true;
    }
    if (db->client.connections > 1) {
        return false;
    }
    (void)sqlite3_create_function_v2(connection, "marmot_is_nested", 0,
                                     SQLITE_UTF8 | SQLITE_DIRECTONLY, NULL,
                                     is_nested, NULL, NULL, NULL);
    in_step = sqlite3_prepare_v2(connection, "SELECT marmot_is_nested()", -1,
                                 &probe, NULL) == SQLITE_OK &&
              sqlite3_step(probe) == SQLITE_ROW &&
              sqlite3_column_int(probe, 0) != 0;
    sqlite3_finalize(probe);
    return in_step;
}

static bool drops_error(const struct guest_db *db)
{
    enum driver_drops drops = driver_dropped_errors();

    return drops == DROPS_RESET_AND_STEP ||
           (drops == DROPS_RESET && !is_in_step(db));
}

/* An interposed sqlite3_step() commits before the first row. */
void guest_driver_after_failed_write(struct guest_db *db)
{
    if (db->client.user != NULL && sqlite3_get_autocommit(*db->client.user) &&
        !guest_results_in_step(db) &&
        find_running(*db->client.user, has_returning) != NULL &&
        !guest_settings_continues_after_failure() && drops_error(db)) {
        guest_restart_now(db->path, NULL,
                          "it has read a row from RETURNING outside a "
                          "transaction, and the commit of that row has failed. "
                          "To get an error instead, use a transaction");
    }
}

/* ---- BEGIN --------------------------------------------------------------- */

static bool is_begin(sqlite3_stmt *statement)
{
    return guest_rollback_has_keyword(statement, "begin");
}

/* Most programs write their own BEGIN in capitals, and sqlite-jdbc does not. */
static bool is_drivers_begin(sqlite3_stmt *statement)
{
    const char *sql = sqlite3_sql(statement);

    return sql != NULL && strncmp(sql, "begin ", strlen("begin ")) == 0;
}

void guest_driver_before_lock(struct guest_db *db)
{
    struct guest_driver *d = &db->driver;

    if (d->committed_us != 0) {
        d->follows_commit = clock_us() - d->committed_us < NEXT_BEGIN_US;
        d->committed_us = 0;
    }
}

void guest_driver_before_unlock(struct guest_db *db)
{
    if (db->capture.phase == CAPTURE_SHOWN) {
        db->driver.committed_us = clock_us();
    }
}

static void after_grant(struct guest_db *db)
{
    struct guest_driver *d = &db->driver;

    if (d->lost != NULL && sqlite3_get_autocommit(*db->client.user) &&
        find_running(*db->client.user, is_begin) == NULL &&
        !guest_settings_continues_after_failure()) {
        guest_restart_driver(db->path, NULL, d->lost->name);
    }
    d->lost = NULL;
    d->follows_commit = false;
    guest_restart_withdraw(&d->mapping);
}

/* SQLite may still repeat the request, and a grant then undoes this. Returns
 * true if the request comes from the BEGIN of a driver that loses track. */
static bool note_failed_begin(struct guest_db *db)
{
    struct guest_driver *d = &db->driver;

    if (find_running(*db->client.user, is_drivers_begin) == NULL) {
        return false;
    }
    if (d->lost == NULL) {
        const struct driver *driver = driver_of_process(0);

        d->lost = driver != NULL && driver->ignores_timeout ? driver : NULL;
    }
    if (d->lost != NULL && !guest_settings_continues_after_failure()) {
        guest_restart_announce(&d->mapping);
    }
    return d->lost != NULL;
}

/* A timeout behind another writer happens on a plain file too, and so does the
 * error of a read-only file. Those are left to the driver. */
bool guest_driver_after_lock(struct guest_db *db, int *rc)
{
    bool is_busy = (*rc & 0xff) == SQLITE_BUSY;

    if (db->client.user == NULL || !db->managed || db->checkpoint.active) {
        return false;
    }
    if (*rc == SQLITE_OK) {
        if (db->writer || db->fresh.active) {
            after_grant(db);
        }
        return false;
    }
    if ((is_busy ? *rc != SQLITE_BUSY || !outage_wait_is_outage(&db->client)
                 : (*rc & 0xff) == SQLITE_READONLY) ||
        !note_failed_begin(db) || !is_busy || !db->driver.follows_commit) {
        return false;
    }
    /* If SQLite called the busy handler, the timeout would go unnoticed. */
    if (db->busy.sleep != NULL && db->busy.sleep(db->busy.arg) != 0) {
        return true;
    }
    db->driver.follows_commit = false;
    *rc = MARMOT_IOERR_UNKNOWN;
    return false;
}

void guest_driver_close(struct guest_db *db)
{
    guest_restart_withdraw(&db->driver.mapping);
}
