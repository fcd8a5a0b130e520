/* The text arrives in arbitrary pieces, and is collected line by line. A small
 * scanner tracks quotes and comments. When a line ends with a semicolon outside
 * them and sqlite3_complete() agrees, the collected statements are executed.
 * The first error ends the import, and is reported with its line number.
 *
 * A dump is not trusted. An authorizer refuses ATTACH, VACUUM and functions
 * that load code, and ignores pragmas that do not affect the content. A dump
 * also fails if it contains ROLLBACK, ends inside a statement or a transaction,
 * or creates no table.
 *
 * Without BEGIN, each statement is a transaction. Grouping them would change
 * what pragmas and deferred constraints do, so each commit is made cheap
 * instead: it takes no file lock, and its journal is in memory. The journal has
 * only the existing pages that one transaction changes. */
#include "import/sql_dump.h"

#include <ctype.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/match.h"
#include "import/check_file.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
/* The output of sqlite3's .recover starts with this command for the shell. */
#define RECOVER_PREAMBLE ".dbconfig defensive off"
#define UNISTR_SINCE 3050000
#define STATEMENT_BYTES_MAX 1000000000u /* This is SQLite's own limit. */

/* Applications store these values in the header, and .dump omits them. */
static const char *const header_pragmas[] = {"user_version", "application_id"};
#define HEADER_PRAGMAS (sizeof header_pragmas / sizeof *header_pragmas)

struct sql_dump {
    sqlite3 *db;
    /* This text has not run yet. It starts with a semicolon, so that comments
     * alone count as complete. */
    struct buf pending;
    size_t scanned;     /* scan_line() has seen this much of `pending`. */
    const char *closer; /* It ends the open quote or comment, or is NULL. */
    unsigned long line;
    unsigned omitted;   /* Bit i: the dump has not set header_pragmas[i]. */
    const char *denied; /* It says why the authorizer refused a statement. */
    char error[400];    /* It is empty until the first failure. */
};

bool sql_dump_detect(const char *start)
{
    static const char *const words[] = {
        "--", "/*", "PRAGMA", "BEGIN", "CREATE", "DROP", RECOVER_PREAMBLE};

    start += strspn(start, BYTE_ORDER_MARK " \t\r\n");
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (strncasecmp(start, words[i], strlen(words[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* The other pragmas tune a connection, or name files. */
static bool affects_content(const char *pragma)
{
    static const char *const names[] = {
        "application_id",     "auto_vacuum",
        "data_version", /* FTS5 reads it. */
        "defer_foreign_keys", "encoding",
        "foreign_keys",       "ignore_check_constraints",
        "legacy_alter_table", "page_size",
        "recursive_triggers", "user_version",
        "writable_schema",    NULL};

    return matches_any(pragma, names, FNM_CASEFOLD);
}

static int authorize(void *arg, int action, const char *first,
                     const char *second, const char *schema,
                     const char *trigger)
{
    struct sql_dump *d = arg;

    (void)schema;
    (void)trigger;
    if (action == SQLITE_PRAGMA) {
        for (unsigned i = 0; second != NULL && i < HEADER_PRAGMAS; i++) {
            if (strcasecmp(first, header_pragmas[i]) == 0) {
                d->omitted &= ~(1u << i);
            }
        }
        return affects_content(first) ? SQLITE_OK : SQLITE_IGNORE;
    }
    if (action == SQLITE_ATTACH) { /* VACUUM attaches its target too. */
        d->denied = "a dump must not use other files, by ATTACH or VACUUM";
    } else if (action == SQLITE_FUNCTION &&
               (strcasecmp(second, "load_extension") == 0 ||
                strcasecmp(second, "fts3_tokenizer") == 0)) {
        d->denied = "a dump must not load code";
    } else if (action == SQLITE_TRANSACTION && strcmp(first, "ROLLBACK") == 0) {
        d->denied = "it ends in ROLLBACK, as the dump of a corrupt file does";
    }
    return d->denied == NULL ? SQLITE_OK : SQLITE_DENY;
}

static void fail(struct sql_dump *d, const char *why)
{
    if (d->error[0] == '\0') {
        snprintf(d->error, sizeof d->error, "%s", why);
    }
}

static void run(struct sql_dump *d, const char *sql)
{
    if (sqlite3_exec(d->db, sql, NULL, NULL, NULL) != SQLITE_OK) {
        fail(d, d->denied != NULL ? d->denied : sqlite3_errmsg(d->db));
    }
}

/* Decodes the two escapes that .dump writes: a doubled backslash, and the code
 * of an ASCII character. Returns the length of the escape, or 0 for others. */
static size_t unescape(const char *text, char *out)
{
    char hex[3] = "";

    if (text[1] == '\\') {
        *out = '\\';
        return 2;
    }
    if (!starts_with(text + 1, "u00") || text[4] < '0' || text[4] > '7' ||
        !isxdigit((unsigned char)text[5])) {
        return 0;
    }
    memcpy(hex, text + 4, 2);
    *out = (char)strtol(hex, NULL, 16);
    return 6;
}

/* A newer shell dumps text with control characters as a call of unistr(). */
static void unistr(sqlite3_context *context, int count, sqlite3_value **values)
{
    const char *text = (const char *)sqlite3_value_text(values[0]);
    size_t step = 1;
    int len = 0;
    char *out;

    (void)count;
    if (text == NULL) {
        return;
    }
    out = malloc(strlen(text) + 1);
    if (out == NULL) {
        sqlite3_result_error_nomem(context);
        return;
    }
    for (; *text != '\0' && step > 0; text += step, len++) {
        out[len] = *text;
        step = *text == '\\' ? unescape(text, &out[len]) : 1;
    }
    if (step > 0) {
        sqlite3_result_text(context, out, len, free);
    } else {
        sqlite3_result_error(
            context, "an escape in unistr() is invalid or needs SQLite 3.50",
            -1);
        free(out);
    }
}

struct sql_dump *sql_dump_begin(const char *path, uint32_t page_size)
{
    struct sql_dump *d = calloc(1, sizeof *d);
    char sql[128];

    if (d == NULL) {
        return NULL;
    }
    d->line = 1;
    d->omitted = (1u << HEADER_PRAGMAS) - 1;
    buf_init(&d->pending, STATEMENT_BYTES_MAX);
    (void)buf_append(&d->pending, ";", 1);
    if (sqlite3_open_v2(path, &d->db, SQLITE_OPEN_READWRITE, "unix") !=
        SQLITE_OK) {
        fail(d, sqlite3_errmsg(d->db));
        return d;
    }
    snprintf(sql, sizeof sql,
             "PRAGMA page_size=%u; PRAGMA synchronous=OFF; "
             "PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=MEMORY",
             page_size);
    run(d, sql);
    sqlite3_db_config(d->db, SQLITE_DBCONFIG_ENABLE_FTS3_TOKENIZER, 0, NULL);
    if (sqlite3_libversion_number() < UNISTR_SINCE) {
        sqlite3_create_function(d->db, "unistr", 1, SQLITE_UTF8, NULL, unistr,
                                NULL, NULL);
    }
    sqlite3_set_authorizer(d->db, authorize, d);
    return d;
}

/* Returns false if the pending text ends inside a statement. */
static bool run_pending(struct sql_dump *d)
{
    if (buf_append(&d->pending, "", 1) != 0) {
        fail(d, err_str(d->pending.err));
        return false;
    }
    d->pending.len--;
    if (!sqlite3_complete((const char *)d->pending.data)) {
        return false;
    }
    run(d, (const char *)d->pending.data);
    d->pending.len = 1;
    d->scanned = 1;
    return true;
}

/* Returns what ends the quote or comment that starts at `text`, or NULL. */
static const char *closer_of(const char *text)
{
    switch (text[0]) {
    case '\'':
        return "'";
    case '"':
        return "\"";
    case '`':
        return "`";
    case '[':
        return "]";
    case '-':
        return text[1] == '-' ? "\n" : NULL;
    case '/':
        return text[1] == '*' ? "*/" : NULL;
    default:
        return NULL;
    }
}

/* Scans the last pending line, which ends in a newline. Returns true if it may
 * end a statement. sqlite3_complete() reads all pending text, so calling it for
 * each line of a long value would take quadratic time. */
static bool scan_line(struct sql_dump *d)
{
    const char *at = (const char *)d->pending.data + d->scanned;
    const char *end = (const char *)d->pending.data + d->pending.len;
    bool semicolon = false;

    d->scanned = d->pending.len;
    while (at < end) {
        if (d->closer != NULL) {
            at = memmem(at, (size_t)(end - at), d->closer, strlen(d->closer));
            if (at == NULL) {
                return false;
            }
            at += strlen(d->closer);
            d->closer = NULL;
        } else if ((d->closer = closer_of(at)) != NULL) {
            at += strlen(d->closer);
        } else {
            semicolon = *at == ';' || (semicolon && (unsigned char)*at <= ' ');
            at++;
        }
    }
    return semicolon;
}

bool sql_dump_feed(struct sql_dump *d, const char *bytes, size_t len)
{
    size_t preamble = strlen(RECOVER_PREAMBLE);

    if (d->line == 1 && d->pending.len == 1 && len >= preamble &&
        memcmp(bytes, RECOVER_PREAMBLE, preamble) == 0) {
        bytes += preamble;
        len -= preamble;
    }
    while (len > 0 && d->error[0] == '\0') {
        const char *end = memchr(bytes, '\n', len);
        size_t n = end == NULL ? len : (size_t)(end - bytes) + 1;

        if (memchr(bytes, '\0', n) != NULL) {
            fail(d, "the line has a zero byte");
        } else if (buf_append(&d->pending, bytes, n) != 0) {
            fail(d, err_str(d->pending.err));
        } else if (end != NULL && scan_line(d)) {
            (void)run_pending(d);
        }
        d->line += end != NULL && d->error[0] == '\0';
        bytes += n;
        len -= n;
    }
    return d->error[0] == '\0';
}

int sql_dump_end(struct sql_dump *d, unsigned *omitted, char *why, size_t size)
{
    int rv = 0;

    if (d->error[0] == '\0' &&
        (!run_pending(d) || !sqlite3_get_autocommit(d->db))) {
        fail(d, "it ends early, inside a statement or a transaction");
    }
    if (d->error[0] == '\0' &&
        query_number(d->db, "SELECT count(*) FROM sqlite_master") == 0) {
        fail(d, "it has created no table");
    }
    if (d->error[0] != '\0') {
        snprintf(why, size, "is an SQL dump that fails at line %lu: %s",
                 d->line, d->error);
        rv = ERR_MISMATCH;
    }
    if (rv == 0 && omitted != NULL) {
        *omitted = d->omitted;
    }
    sqlite3_close(d->db);
    buf_close(&d->pending);
    free(d);
    return rv;
}

/* Returns an SQLite result code. */
static int read_pragma(sqlite3 *db, const char *name, int *value)
{
    sqlite3_stmt *s = NULL;
    char sql[32];
    int rv;

    snprintf(sql, sizeof sql, "PRAGMA %s", name);
    rv = sqlite3_prepare_v2(db, sql, -1, &s, NULL);
    if (rv == SQLITE_OK && sqlite3_step(s) == SQLITE_ROW) {
        *value = sqlite3_column_int(s, 0);
    }
    return rv == SQLITE_OK ? sqlite3_finalize(s) : rv;
}

/* Both 0 and the present value can be wrong: the dump may be from before or
 * after a migration, which the application would then skip or repeat. */
int sql_dump_check_target(unsigned omitted, sqlite3 *target, char *why,
                          size_t size)
{
    char pragmas[96] = "";
    int rv = SQLITE_OK;

    for (unsigned i = 0; rv == SQLITE_OK && i < HEADER_PRAGMAS; i++) {
        size_t len = strlen(pragmas);
        int value = 0;

        if ((omitted & (1u << i)) != 0) {
            rv = read_pragma(target, header_pragmas[i], &value);
        }
        if (value != 0) {
            snprintf(pragmas + len, sizeof pragmas - len, "%sPRAGMA %s=%d;",
                     len > 0 ? " " : "", header_pragmas[i], value);
        }
    }
    if (pragmas[0] != '\0') {
        snprintf(
            why, size,
            "is an SQL dump that omits settings of the database, which "
            "would become 0. Append `%s` to the dump, with other values if "
            "they have changed since it was made",
            pragmas);
        return ERR_MISMATCH;
    }
    /* A restore must be able to replace a file with a corrupt header. */
    if (rv == SQLITE_OK || rv == SQLITE_CORRUPT || rv == SQLITE_NOTADB) {
        return 0;
    }
    snprintf(why, size, "cannot be compared with the database: %s. Try again",
             sqlite3_errstr(rv));
    return ERR_IO;
}
