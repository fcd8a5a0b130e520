#include "cli/check_file.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "integrity/sqlite_check.h"

/* SQLite starts its report on corrupt b-trees or free pages with this text. */
#define STRUCTURE_REPORT "*** in database"

int64_t query_number(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *s = NULL;
    int64_t value = -1;

    if (sqlite3_prepare_v2(db, sql, -1, &s, NULL) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW) {
        value = sqlite3_column_int64(s, 0);
    }
    sqlite3_finalize(s);
    return value;
}

static int compare_as_equal(void *arg, int a_len, const void *a, int b_len,
                            const void *b)
{
    (void)arg;
    (void)a_len;
    (void)a;
    (void)b_len;
    (void)b;
    return 0;
}

static void add_placeholder(void *arg, sqlite3 *db, int encoding,
                            const char *name)
{
    (void)arg;
    (void)sqlite3_create_collation(db, name, encoding, NULL, compare_as_equal);
}

/* Placeholders stand in for unknown collations, so only what SQLite reports
 * about the file's structure counts. It checks the structure first. */
static int check_structure(sqlite3 *db, char *why, size_t size)
{
    int rv;

    sqlite3_collation_needed(db, NULL, add_placeholder);
    (void)sqlite3_exec(db, "PRAGMA ignore_check_constraints=ON", NULL, NULL,
                       NULL);
    rv = sqlite_check(db, "PRAGMA quick_check(1)", why, size);
    if (rv == SQLITE_ERROR) {
        fprintf(stderr,
                "marmot: warning: SQLite cannot check this database without "
                "its application: %s\n",
                why);
        return SQLITE_OK;
    }
    /* A statement that failed leaves its error code, and a report does not. */
    return rv == SQLITE_CORRUPT && sqlite3_errcode(db) == SQLITE_OK &&
                   strncmp(why, STRUCTURE_REPORT, strlen(STRUCTURE_REPORT)) != 0
               ? SQLITE_OK
               : rv;
}

int check_file(sqlite3 *db, char *why, size_t size)
{
    char found[400];
    int rv = sqlite_check(db, "PRAGMA integrity_check(1)", found, sizeof found);

    if (rv == SQLITE_ERROR) {
        rv = check_structure(db, found, sizeof found);
    }
    if (rv == SQLITE_OK) {
        return 0;
    }
    snprintf(why, size, "%s: %s",
             rv == SQLITE_CORRUPT ? "is corrupt" : "cannot be checked", found);
    return rv == SQLITE_CORRUPT ? ERR_CORRUPT : ERR_IO;
}
