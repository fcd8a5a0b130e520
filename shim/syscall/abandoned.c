#include "shim/syscall/abandoned.h"

static int on_event(unsigned event, void *arg, void *statement, void *detail);

static void trace(const sqlite3_api_routines *api, sqlite3 *db, unsigned events)
{
    api->trace_v2(db, events, on_event, (void *)api);
}

/* A statement with RETURNING is in use while it has a row. */
static bool is_abandoned(const sqlite3_api_routines *api, sqlite3_stmt *s)
{
    return api->stmt_busy(s) && !api->stmt_readonly(s) &&
           api->data_count(s) == 0;
}

/* SQLITE_TRACE_PROFILE arrives whenever a step ends without a row. In
 * SQLITE_TRACE_STMT, `detail` differs from the statement's SQL for a trigger or
 * a nested statement, whose outer statement must not be reset. */
static int on_event(unsigned event, void *arg, void *statement, void *detail)
{
    const sqlite3_api_routines *api = arg;
    sqlite3 *db = api->db_handle(statement);

    if (event == SQLITE_TRACE_PROFILE && is_abandoned(api, statement)) {
        trace(api, db, SQLITE_TRACE_PROFILE | SQLITE_TRACE_STMT);
    } else if (event == SQLITE_TRACE_STMT && detail == api->sql(statement)) {
        for (sqlite3_stmt *s = api->next_stmt(db, NULL); s != NULL;
             s = api->next_stmt(db, s)) {
            if (s != statement && is_abandoned(api, s)) {
                api->reset(s);
            }
        }
        trace(api, db, SQLITE_TRACE_PROFILE);
    }
    return 0;
}

static int on_open(sqlite3 *db, char **, const sqlite3_api_routines *api)
{
    trace(api, db, SQLITE_TRACE_PROFILE);
    return SQLITE_OK;
}

void abandoned_watch(const sqlite3_api_routines *api)
{
    if (api->trace_v2 != NULL) {
        api->auto_extension((void (*)(void))on_open);
    }
}
