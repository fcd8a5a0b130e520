#include "hosting/mirror/sql.h"

#include <stdarg.h>

#define BUSY_MS 1000

static bool fail(struct sql *s)
{
    int code = sqlite3_errcode(s->db);

    s->corrupt |= code == SQLITE_CORRUPT || code == SQLITE_NOTADB;
    return failure_set(s->failure, "cannot use %s: %s. %s", s->path,
                       sqlite3_errmsg(s->db),
                       code == SQLITE_FULL     ? "Free some disk space"
                       : code == SQLITE_NOTADB ? "Check the path"
                       : code == SQLITE_CANTOPEN || code == SQLITE_READONLY
                           ? "Check the path and its permissions"
                           : "See marmot status");
}

bool sql_open(struct sql *s, const char *path, int flags, const char *vfs,
              struct failure *failure)
{
    return sql_open_as(s, path, path, flags, vfs, failure);
}

bool sql_open_as(struct sql *s, const char *name, const char *path, int flags,
                 const char *vfs, struct failure *failure)
{
    *s = (struct sql){.path = path, .failure = failure};
    if (sqlite3_open_v2(name, &s->db, flags, vfs) != SQLITE_OK) {
        fail(s);
        sql_close(s);
        return false;
    }
    sqlite3_busy_timeout(s->db, BUSY_MS);
    /* Otherwise new parameters can make SQLite prepare a statement again. */
    sqlite3_db_config(s->db, SQLITE_DBCONFIG_ENABLE_QPSG, 1, NULL);
    return true;
}

void sql_close(struct sql *s)
{
    for (size_t i = 0; i < SQL_STATEMENTS_MAX; i++) {
        sqlite3_finalize(s->cache[i].statement);
    }
    sqlite3_close(s->db);
    *s = (struct sql){.path = s->path, .failure = s->failure};
}

static void release_row(struct sql *s)
{
    sqlite3_reset(s->current);
    s->current = NULL;
}

/* If the cache is full, the last slot is reused. */
static sqlite3_stmt *prepare(struct sql *s, const char *text)
{
    size_t i = 0;

    while (i + 1 < SQL_STATEMENTS_MAX && s->cache[i].text != NULL &&
           s->cache[i].text != text) {
        i++;
    }
    if (s->cache[i].text != text || s->cache[i].statement == NULL) {
        sqlite3_finalize(s->cache[i].statement);
        s->cache[i].text = text;
        sqlite3_prepare_v2(s->db, text, -1, &s->cache[i].statement, NULL);
    }
    return s->cache[i].statement;
}

sqlite3_stmt *sql_run(struct sql *s, const char *text, const char *types, ...)
{
    va_list args;
    int rc;

    release_row(s);
    if (s->failure->set) {
        return NULL;
    }
    s->current = prepare(s, text);
    rc = s->current != NULL ? SQLITE_OK : SQLITE_ERROR;
    va_start(args, types);
    for (int i = 1; rc == SQLITE_OK && *types != '\0'; i++, types++) {
        if (*types == 'i') {
            rc = sqlite3_bind_int64(s->current, i, va_arg(args, int64_t));
        } else if (*types == 't') {
            rc = sqlite3_bind_text(s->current, i, va_arg(args, const char *),
                                   -1, SQLITE_STATIC);
        } else {
            const void *bytes = va_arg(args, const void *);

            rc = sqlite3_bind_blob64(s->current, i, bytes, va_arg(args, size_t),
                                     SQLITE_STATIC);
        }
    }
    va_end(args);
    if (rc != SQLITE_OK) {
        fail(s);
        return NULL;
    }
    return sql_next(s);
}

sqlite3_stmt *sql_next(struct sql *s)
{
    int rc = sqlite3_step(s->current);

    if (rc != SQLITE_ROW && rc != SQLITE_DONE) {
        fail(s);
    }
    return rc == SQLITE_ROW ? s->current : NULL;
}

void sql_script(struct sql *s, const char *text)
{
    release_row(s);
    if (!s->failure->set &&
        sqlite3_exec(s->db, text, NULL, NULL, NULL) != SQLITE_OK) {
        fail(s);
    }
}

static bool in_transaction(const struct sql *s)
{
    return s->db != NULL && !sqlite3_get_autocommit(s->db);
}

bool sql_end(struct sql *s)
{
    if (in_transaction(s)) {
        sql_run(s, "COMMIT", "");
    }
    release_row(s);
    if (in_transaction(s)) {
        sqlite3_exec(s->db, "ROLLBACK", NULL, NULL, NULL);
    }
    return !s->failure->set;
}
