/* The full check is PRAGMA integrity_check. This host's SQLite can differ from
 * the application's, so three of its failures do not mean that the file is
 * corrupt:
 *
 * - The schema needs a function or collation that only the application has.
 *   PRAGMA quick_check then runs with placeholder collations, and only errors
 *   in the b-trees or the free list count.
 * - This SQLite cannot parse the schema, but can read sqlite_master. A newer
 *   version may have written the file, so it passes with a warning.
 * - Every error is about a computed index: one that is partial, or that uses an
 *   expression, a virtual column or a collation other than BINARY. The
 *   application may compute it differently, so the file passes with a
 *   warning. */
#include "import/check_file.h"

#include <curl/curl.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/sqlite_check.h"
#include "vfs/shared/db_header.h"

/* SQLite starts its report on corrupt b-trees or free pages with this text. */
#define STRUCTURE_REPORT "*** in database"
#define SCHEMA_ERROR "malformed database schema"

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

/* A newer SQLite can write statements that this one cannot parse. The table
 * that holds them must still be readable. */
static bool has_newer_schema(sqlite3 *db, const char *error)
{
    return strncmp(error, SCHEMA_ERROR, strlen(SCHEMA_ERROR)) == 0 &&
           sqlite3_exec(db, "PRAGMA writable_schema=ON", NULL, NULL, NULL) ==
               SQLITE_OK &&
           query_number(db, "SELECT sum(length(sql)) FROM sqlite_master") > 0;
}

/* Lists the indexes whose entries depend on a function or a collation, each as
 * the end of a line of SQLite's report. */
static const char computed_indexes[] =
    "SELECT group_concat(' index ' || i.name || char(10), '') "
    "FROM sqlite_master t, pragma_index_list(t.name) i "
    "WHERE t.type = 'table' AND t.rootpage > 0 AND (i.partial OR EXISTS("
    "SELECT 1 FROM pragma_index_xinfo(i.name) c "
    "WHERE c.cid = -2 OR upper(c.coll) != 'BINARY' OR c.cid IN ("
    "SELECT cid FROM pragma_table_xinfo(t.name) WHERE hidden = 2)))";

static bool names_one_of(const char *report, const char *indexes)
{
    const char *end = report != NULL ? strstr(report, " index ") : NULL;
    char *line = end != NULL ? sqlite3_mprintf("%s\n", end) : NULL;
    bool found =
        line != NULL && indexes != NULL && strstr(indexes, line) != NULL;

    sqlite3_free(line);
    return found;
}

/* Functions such as round() differ between versions of SQLite, and applications
 * replace lower() or NOCASE. An intact index can thus fail the check here. */
static bool only_computed_indexes_differ(sqlite3 *db)
{
    sqlite3_stmt *indexes = NULL, *check = NULL;
    int rv = SQLITE_ERROR;

    if (sqlite3_prepare_v2(db, computed_indexes, -1, &indexes, NULL) ==
            SQLITE_OK &&
        sqlite3_step(indexes) == SQLITE_ROW &&
        sqlite3_prepare_v2(db, "PRAGMA integrity_check(2147483647)", -1, &check,
                           NULL) == SQLITE_OK) {
        do {
            rv = sqlite3_step(check);
        } while (rv == SQLITE_ROW &&
                 names_one_of((const char *)sqlite3_column_text(check, 0),
                              (const char *)sqlite3_column_text(indexes, 0)));
    }
    sqlite3_finalize(check);
    sqlite3_finalize(indexes);
    return rv == SQLITE_DONE;
}

static int describe(int code, const char *found, char *why, size_t size)
{
    if (code == SQLITE_OK) {
        return 0;
    }
    snprintf(why, size, "%s: %s",
             code == SQLITE_CORRUPT ? "is corrupt" : "cannot be checked",
             found);
    return code == SQLITE_CORRUPT ? ERR_CORRUPT : ERR_IO;
}

int check_file(sqlite3 *db, char *why, size_t size)
{
    char found[400];
    int rv = sqlite_check(db, "PRAGMA integrity_check(1)", found, sizeof found);

    if (rv == SQLITE_ERROR) {
        rv = check_structure(db, found, sizeof found);
    } else if (rv == SQLITE_CORRUPT && has_newer_schema(db, found)) {
        fprintf(stderr,
                "marmot: warning: this host's SQLite %s cannot check the "
                "database, which may need a newer version: %s\n",
                sqlite3_libversion(), found);
        rv = SQLITE_OK;
    } else if (rv == SQLITE_CORRUPT && only_computed_indexes_differ(db)) {
        fprintf(
            stderr,
            "marmot: warning: SQLite %s reports \"%s\", but the application "
            "may compute that index differently. Run PRAGMA integrity_check "
            "in the application, and REINDEX if it fails there too\n",
            sqlite3_libversion(), found);
        rv = SQLITE_OK;
    }
    return describe(rv, found, why, size);
}

int open_immutable(const char *path, sqlite3 **db)
{
    char *escaped = curl_easy_escape(NULL, path, 0);
    char *uri = escaped == NULL
                    ? NULL
                    : sqlite3_mprintf("file:%s?immutable=1", escaped);
    int rv;

    curl_free(escaped);
    rv = uri == NULL
             ? SQLITE_NOMEM
             : sqlite3_open_v2(uri, db, SQLITE_OPEN_READONLY | SQLITE_OPEN_URI,
                               "unix");
    sqlite3_free(uri);
    return rv;
}

static sqlite3_file *main_file(sqlite3 *db)
{
    sqlite3_file *file = NULL;

    sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, (void *)&file);
    return file;
}

static bool is_encrypted(sqlite3 *db)
{
    uint8_t header[DB_HEADER_BYTES];
    sqlite3_file *file = main_file(db);

    return file->pMethods->xRead(file, header, sizeof header, 0) == SQLITE_OK &&
           db_header_is_plain(header) && db_header_is_encrypted(header);
}

int check_path(const char *path, char *why, size_t size)
{
    sqlite3 *db = NULL;
    int rv = 0;

    if (open_immutable(path, &db) != SQLITE_OK) {
        snprintf(why, size, "cannot be checked: %s", sqlite3_errmsg(db));
        rv = ERR_IO;
    } else if (is_encrypted(db)) {
        fputs("marmot: warning: SQLite cannot check an encrypted database\n",
              stderr);
    } else {
        rv = check_file(db, why, size);
    }
    sqlite3_close(db);
    return rv;
}

/* It takes the place of a file's methods, and reports each read. */
struct observer {
    sqlite3_io_methods methods;
    const sqlite3_io_methods *original;
    check_read_cb on_read;
    void *arg;
};

static int observe_read(sqlite3_file *file, void *out, int len,
                        sqlite3_int64 offset)
{
    const struct observer *o = (const struct observer *)file->pMethods;
    int rv = o->original->xRead(file, out, len, offset);

    return rv != SQLITE_OK ||
                   o->on_read(o->arg, out, (size_t)len, (uint64_t)offset)
               ? rv
               : SQLITE_IOERR_READ;
}

static int check_observed(sqlite3 *db, struct observer *o, char *why,
                          size_t size)
{
    sqlite3_file *file = main_file(db);
    int rv;

    o->original = file->pMethods;
    o->methods = *file->pMethods;
    o->methods.xRead = observe_read;
    file->pMethods = &o->methods;
    rv = check_structure(db, why, size);
    file->pMethods = o->original;
    return rv;
}

int check_structure_at(const char *path, check_read_cb on_read, void *arg,
                       char *why, size_t size)
{
    struct observer observer = {.on_read = on_read, .arg = arg};
    char found[400];
    sqlite3 *db = NULL;
    int rv = sqlite3_open_v2(path, &db, SQLITE_OPEN_READONLY, "unix");

    if (rv != SQLITE_OK) {
        snprintf(found, sizeof found, "%s", sqlite3_errmsg(db));
    } else if (!is_encrypted(db)) {
        rv = check_observed(db, &observer, found, sizeof found);
    }
    if (rv == SQLITE_CORRUPT && has_newer_schema(db, found)) {
        rv = SQLITE_OK;
    }
    sqlite3_close(db);
    return rv == SQLITE_BUSY ? ERR_BUSY : describe(rv, found, why, size);
}
