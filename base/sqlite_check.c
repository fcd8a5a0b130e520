#include "base/sqlite_check.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* Returns true if a system call has failed on the main database of `db` or on
 * its WAL. */
static bool io_failed(sqlite3 *db)
{
    sqlite3_file *wal = NULL;
    int error = 0;

    sqlite3_file_control(db, NULL, SQLITE_FCNTL_LAST_ERRNO, &error);
    sqlite3_file_control(db, NULL, SQLITE_FCNTL_JOURNAL_POINTER, (void *)&wal);
    if (error == 0 && wal != NULL && wal->pMethods != NULL &&
        wal->pMethods->xFileControl != NULL) {
        wal->pMethods->xFileControl(wal, SQLITE_FCNTL_LAST_ERRNO, &error);
    }
    return error != 0;
}

int sqlite_cause(sqlite3 *db, int code)
{
    code &= 0xff;
    return code == SQLITE_CORRUPT && io_failed(db) ? SQLITE_IOERR : code;
}

int sqlite_check(sqlite3 *db, const char *pragma, char *why, size_t size)
{
    sqlite3_stmt *st = NULL;
    const char *text = NULL;
    int code;

    errno = 0;
    code = sqlite3_prepare_v2(db, pragma, -1, &st, NULL);
    code = (code == SQLITE_OK ? sqlite3_step(st) : code) & 0xff;
    if (code == SQLITE_ROW) {
        text = (const char *)sqlite3_column_text(st, 0);
        code = text == NULL              ? SQLITE_NOMEM
               : strcmp(text, "ok") == 0 ? SQLITE_OK
                                         : SQLITE_CORRUPT;
    } else if (code == SQLITE_NOTADB) {
        code = SQLITE_CORRUPT;
    }
    if (code == SQLITE_CORRUPT) {
        code = errno == ENOMEM ? SQLITE_NOMEM : sqlite_cause(db, code);
    }
    if (code == SQLITE_NOMEM || code == SQLITE_IOERR) {
        text = sqlite3_errstr(code);
    }
    snprintf(why, size, "%s", text != NULL ? text : sqlite3_errmsg(db));
    sqlite3_finalize(st);
    return code;
}
