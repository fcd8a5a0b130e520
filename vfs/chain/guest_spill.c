#include "vfs/chain/guest_spill.h"

#include <stddef.h>

/* Frees `sql`. */
static bool prepare(sqlite3 *connection, sqlite3_str *sql, sqlite3_stmt **out)
{
    char *text = sqlite3_str_finish(sql);
    bool ok = text != NULL &&
              sqlite3_prepare_v2(connection, text, -1, out, NULL) == SQLITE_OK;

    sqlite3_free(text);
    return ok;
}

/* Text that a program reads as a blob has the encoding of its database. */
static int copy_encoding(void *connection, int count, char **values,
                         char **names)
{
    char sql[48];

    (void)count, (void)names;
    sqlite3_snprintf(sizeof sql, sql, "PRAGMA encoding = %Q", values[0]);
    return sqlite3_exec(connection, sql, NULL, NULL, NULL);
}

/* Columns without a type store each value unchanged. */
static bool create_table(sqlite3 *connection, int columns)
{
    sqlite3_str *sql = sqlite3_str_new(connection);
    sqlite3_stmt *create = NULL;
    bool ok;

    for (int i = 0; i < columns; i++) {
        sqlite3_str_appendf(sql, i == 0 ? "CREATE TABLE t(c%d" : ",c%d", i);
    }
    sqlite3_str_appendall(sql, ")");
    ok = prepare(connection, sql, &create) &&
         sqlite3_step(create) == SQLITE_DONE;
    sqlite3_finalize(create);
    return ok;
}

static bool open_spill(struct guest_spill *s, sqlite3_stmt *source, int columns)
{
    sqlite3_str *sql;

    if (sqlite3_open_v2("", &s->connection,
                        SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
                        NULL) != SQLITE_OK) {
        return false;
    }
    (void)sqlite3_exec(sqlite3_db_handle(source), "PRAGMA encoding",
                       copy_encoding, s->connection, NULL);
    if (sqlite3_exec(s->connection, "BEGIN", NULL, NULL, NULL) != SQLITE_OK ||
        !create_table(s->connection, columns) ||
        sqlite3_prepare_v2(s->connection, "SELECT * FROM t ORDER BY rowid", -1,
                           &s->rows, NULL) != SQLITE_OK) {
        return false;
    }
    sql = sqlite3_str_new(s->connection);
    for (int i = 0; i < columns; i++) {
        sqlite3_str_appendall(sql, i == 0 ? "INSERT INTO t VALUES(?" : ",?");
    }
    sqlite3_str_appendall(sql, ")");
    return prepare(s->connection, sql, &s->insert);
}

bool guest_spill_add(struct guest_spill *spill, sqlite3_stmt *source)
{
    int columns = sqlite3_column_count(source);
    bool ok = spill->connection != NULL ? spill->insert != NULL
                                        : open_spill(spill, source, columns);

    for (int i = 0; ok && i < columns; i++) {
        ok = sqlite3_bind_value(spill->insert, i + 1,
                                sqlite3_column_value(source, i)) == SQLITE_OK;
    }
    ok = ok && sqlite3_step(spill->insert) == SQLITE_DONE;
    sqlite3_reset(spill->insert);
    return ok;
}

void guest_spill_close(struct guest_spill *spill)
{
    if (spill->connection != NULL) {
        sqlite3_finalize(spill->insert);
        sqlite3_finalize(spill->rows);
        sqlite3_close(spill->connection);
    }
}
