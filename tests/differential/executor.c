/* Executes SQLite API calls for the differential test: executor [EXTENSION
 * [ENTRY]]
 *
 * Each input line is a call, and each output line is its result. Tabs separate
 * the fields:
 *
 *   call    busy timeout in ms, connection, operation, arguments
 *   result  rows, extended code, error message, connection state, sqlite3_log
 *
 * A call on a handle that is not open returns NO_HANDLE, so every subset of a
 * list of calls is valid. With EXTENSION, the program loads that library and
 * opens the databases in its working directory with vfs=marmot: a URI gets that
 * parameter, and a path gets the argument. With the entry point ENTRY, it names
 * no VFS.
 *
 * With $RETURNING_FIRST, it imitates item 5 of permitted.py on plain files. */
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>
#include <xxhash.h>

#include "executor_files.h"

enum { CONNECTIONS = 8, CURSORS = 2, FIELDS = 8 };
enum { NO_HANDLE = -1 };

struct connection {
    sqlite3 *db;
    sqlite3_stmt *cursors[CURSORS];
    sqlite3_blob *blob;
    sqlite3_backup *backup;
    sqlite3 *backup_target;
};

static struct connection connections[CONNECTIONS];
static const char *vfs;
static int timeout_ms;
static char logged[4096];

static void require(int condition, const char *what)
{
    if (!condition) {
        fprintf(stderr, "executor: cannot %s\n", what);
        exit(1);
    }
}

static int number(const char *text)
{
    return (int)strtol(text, NULL, 10);
}

static void on_log(void *unused, int code, const char *text)
{
    size_t used = strlen(logged);

    (void)unused;
    snprintf(logged + used, sizeof logged - used, "(%d) %s\x1f", code, text);
}

static void print_text(const char *text)
{
    for (; *text != '\0'; text++) {
        putchar(*text == '\n' || *text == '\t' ? ' ' : *text);
    }
}

static void print_hash(const unsigned char *bytes, int len)
{
    printf("%d#%" PRIx64, len, XXH64(bytes, (size_t)len, 0));
}

static void print_row(sqlite3_stmt *stmt)
{
    for (int i = 0; i < sqlite3_column_count(stmt); i++) {
        int type = sqlite3_column_type(stmt, i);

        if (i > 0) {
            putchar('|');
        }
        if (type == SQLITE_BLOB) {
            const unsigned char *bytes = sqlite3_column_blob(stmt, i);

            print_hash(bytes, sqlite3_column_bytes(stmt, i));
        } else if (type == SQLITE_NULL) {
            print_text("NULL");
        } else {
            print_text((const char *)sqlite3_column_text(stmt, i));
        }
    }
    putchar(';');
}

/* Even seeds give compressible bytes. The caller frees the result. */
static unsigned char *new_bytes(int seed, int len)
{
    size_t count = (size_t)len / sizeof(uint64_t) + 1;
    uint64_t *words = malloc(count * sizeof *words), state = (uint64_t)seed;

    require(words != NULL, "allocate memory");
    for (size_t i = 0; i < count; i++) {
        state = state * 6364136223846793005u + 1442695040888963407u;
        words[i] = seed % 2 == 0 ? state & 15 : state;
    }
    return (unsigned char *)words;
}

/* The SQL function bytes(SEED, LENGTH) is a repeatable randomblob(). */
static void sql_bytes(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    int len = sqlite3_value_int(argv[1]);

    (void)argc;
    sqlite3_result_blob(context, new_bytes(sqlite3_value_int(argv[0]), len),
                        len, free);
}

static int open_database(const char *path, int flags, sqlite3 **db)
{
    const char *named = strchr(path, '/') == NULL ? vfs : NULL;
    char *uri = named != NULL && strchr(path, '?') != NULL
                    ? sqlite3_mprintf("%s&vfs=%s", path, named)
                    : NULL;
    int rc = sqlite3_open_v2(uri != NULL ? uri : path, db,
                             flags | SQLITE_OPEN_EXRESCODE | SQLITE_OPEN_URI,
                             uri != NULL ? NULL : named);

    sqlite3_free(uri);
    if (rc != SQLITE_OK) {
        sqlite3_close(*db);
        *db = NULL;
        return rc;
    }
    sqlite3_busy_timeout(*db, timeout_ms);
    return sqlite3_create_function(*db, "bytes", 2, SQLITE_UTF8, NULL,
                                   sql_bytes, NULL, NULL);
}

/* The rows of a statement that has already ended, one on each line. */
static struct stored {
    sqlite3_stmt *stmt;
    char *text, *next;
} stored[CONNECTIONS * CURSORS + 1];

/* A null statement finds a free entry. */
static struct stored *find_stored(const sqlite3_stmt *stmt)
{
    for (size_t i = 0; i < sizeof stored / sizeof *stored; i++) {
        if (stored[i].stmt == stmt) {
            return &stored[i];
        }
    }
    return NULL;
}

static sqlite3_stmt *without_rows(sqlite3_stmt *stmt)
{
    struct stored *s = find_stored(stmt);

    if (s != NULL) {
        free(s->text);
        *s = (struct stored){0};
    }
    return stmt;
}

/* Counts the write locks on files that the cluster would replicate. */
static int write_locks(sqlite3 *db)
{
    static const char *const schemas[] = {"main", "aux"};
    int count = 0;

    for (int i = 0; i < 2; i++) {
        count += sqlite3_txn_state(db, schemas[i]) == SQLITE_TXN_WRITE;
    }
    return count;
}

/* Returns SQLITE_ROW if the statement has succeeded. */
static int store_rows(sqlite3_stmt *stmt)
{
    struct stored *s = find_stored(NULL);
    FILE *out = stdout;
    int rc = SQLITE_ROW;
    size_t size;

    require(s != NULL && (stdout = open_memstream(&s->text, &size)) != NULL,
            "store the rows");
    for (; rc == SQLITE_ROW; rc = sqlite3_step(stmt)) {
        print_row(stmt);
        putchar('\n');
    }
    fclose(stdout);
    stdout = out;
    s->stmt = stmt;
    s->next = s->text;
    return rc == SQLITE_DONE ? SQLITE_ROW : rc;
}

static int print_next_row(sqlite3_stmt *stmt)
{
    sqlite3 *db = sqlite3_db_handle(stmt);
    struct stored *s = find_stored(stmt);
    int locks = write_locks(db);
    int rc = s != NULL ? SQLITE_ROW : sqlite3_step(stmt);

    if (s == NULL && rc == SQLITE_ROW && getenv("RETURNING_FIRST") != NULL &&
        sqlite3_get_autocommit(db) && write_locks(db) > locks &&
        !sqlite3_stmt_readonly(stmt)) {
        rc = store_rows(stmt);
        s = find_stored(stmt);
    }
    if (rc != SQLITE_ROW || (s != NULL && *s->next == '\0')) {
        return rc == SQLITE_ROW ? SQLITE_DONE : rc;
    }
    if (s != NULL) {
        fputs(strsep(&s->next, "\n"), stdout);
    } else {
        print_row(stmt);
    }
    return SQLITE_ROW;
}

static int finalize(sqlite3_stmt **stmt)
{
    int rc = sqlite3_finalize(without_rows(*stmt));

    *stmt = NULL;
    return rc;
}

/* Prints up to `rows` rows, and resets the statement if it ends. */
static int step(sqlite3_stmt *stmt, int rows)
{
    for (int i = 0; i < rows; i++) {
        int rc = stmt == NULL ? sqlite3_step(stmt) : print_next_row(stmt);

        if (rc != SQLITE_ROW) {
            sqlite3_reset(without_rows(stmt));
            return rc;
        }
    }
    return SQLITE_ROW;
}

static int run_sql(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *stmt;
    int rc = sqlite3_prepare_v2(db, sql, -1, &stmt, NULL);

    if (rc == SQLITE_OK) {
        rc = step(stmt, INT32_MAX);
        sqlite3_finalize(stmt);
    }
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static int run_row_as_sql(void *db, int count, char **values, char **names)
{
    (void)count;
    (void)names;
    return run_sql(db, values[0]);
}

static int dump(sqlite3 *db)
{
    return sqlite3_exec(
        db,
        "VALUES('PRAGMA integrity_check'), ('PRAGMA page_size'),"
        " ('PRAGMA page_count'), ('PRAGMA freelist_count'),"
        " ('PRAGMA auto_vacuum'), ('PRAGMA encoding'), ('PRAGMA user_version'),"
        " ('PRAGMA schema_version'), ('SELECT * FROM sqlite_schema')"
        " UNION ALL SELECT 'SELECT * FROM ' || name FROM sqlite_schema"
        " WHERE type = 'table'",
        run_row_as_sql, db, NULL);
}

/* ---- operations ---------------------------------------------------------- */

static int do_open(struct connection *c, char **args)
{
    int flags = strcmp(args[1], "ro") == 0
                    ? SQLITE_OPEN_READONLY
                    : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE;

    return c->db != NULL ? NO_HANDLE : open_database(args[0], flags, &c->db);
}

/* Cursors and blobs that would commit when they close do so here too. */
static int do_close(struct connection *c, char **args)
{
    int rc;

    (void)args;
    for (int i = 0; i < CURSORS; i++) {
        printf("%d;", finalize(&c->cursors[i]));
    }
    printf("%d;", sqlite3_blob_close(c->blob));
    printf("%d;", sqlite3_backup_finish(c->backup));
    sqlite3_close(c->backup_target);
    rc = sqlite3_close(c->db);
    *c = (struct connection){0};
    return rc;
}

static int do_sql(struct connection *c, char **args)
{
    return run_sql(c->db, args[0]);
}

static int do_dump(struct connection *c, char **args)
{
    (void)args;
    return dump(c->db);
}

static sqlite3_stmt **cursor(struct connection *c, const char *index)
{
    return &c->cursors[number(index) % CURSORS];
}

static int do_prepare(struct connection *c, char **args)
{
    sqlite3_stmt **stmt = cursor(c, args[0]);

    return *stmt != NULL ? NO_HANDLE
                         : sqlite3_prepare_v2(c->db, args[1], -1, stmt, NULL);
}

static int do_step(struct connection *c, char **args)
{
    sqlite3_stmt *stmt = *cursor(c, args[0]);

    return stmt == NULL ? NO_HANDLE : step(stmt, number(args[1]));
}

static int do_reset(struct connection *c, char **args)
{
    return sqlite3_reset(without_rows(*cursor(c, args[0])));
}

static int do_finalize(struct connection *c, char **args)
{
    return finalize(cursor(c, args[0]));
}

static int do_blob_open(struct connection *c, char **args)
{
    if (c->blob != NULL) {
        return NO_HANDLE;
    }
    return sqlite3_blob_open(c->db, args[0], args[1], "v", number(args[2]),
                             strcmp(args[3], "rw") == 0, &c->blob);
}

static int do_blob_reopen(struct connection *c, char **args)
{
    return c->blob == NULL ? NO_HANDLE
                           : sqlite3_blob_reopen(c->blob, number(args[0]));
}

static int percent_of_blob(const struct connection *c, const char *percent)
{
    return sqlite3_blob_bytes(c->blob) * number(percent) / 100;
}

static int do_blob_read(struct connection *c, char **args)
{
    int offset = percent_of_blob(c, args[0]), len = percent_of_blob(c, args[1]);
    unsigned char *bytes = new_bytes(0, len);
    int rc = c->blob == NULL ? NO_HANDLE
                             : sqlite3_blob_read(c->blob, bytes, len, offset);

    print_hash(bytes, len);
    free(bytes);
    return rc;
}

static int do_blob_write(struct connection *c, char **args)
{
    int offset = percent_of_blob(c, args[0]), len = percent_of_blob(c, args[1]);
    unsigned char *bytes = new_bytes(offset + len, len);
    int rc = c->blob == NULL ? NO_HANDLE
                             : sqlite3_blob_write(c->blob, bytes, len, offset);

    free(bytes);
    return rc;
}

static int do_blob_close(struct connection *c, char **args)
{
    int rc = sqlite3_blob_close(c->blob);

    (void)args;
    c->blob = NULL;
    return rc;
}

static int do_backup_start(struct connection *c, char **args)
{
    if (c->backup != NULL) {
        return NO_HANDLE;
    }
    require(open_database(args[1], SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE,
                          &c->backup_target) == SQLITE_OK,
            "open the target of a backup");
    c->backup = sqlite3_backup_init(c->backup_target, "main", c->db, args[0]);
    if (c->backup == NULL) {
        int rc = sqlite3_extended_errcode(c->backup_target);

        sqlite3_close(c->backup_target);
        c->backup_target = NULL;
        return rc;
    }
    return sqlite3_backup_step(c->backup, number(args[2]));
}

static int do_backup_finish(struct connection *c, char **args)
{
    int rc;

    (void)args;
    if (c->backup == NULL) {
        return NO_HANDLE;
    }
    rc = sqlite3_backup_step(c->backup, -1);
    printf("%d;", sqlite3_backup_finish(c->backup));
    printf("%d;", dump(c->backup_target));
    sqlite3_close(c->backup_target);
    c->backup = NULL;
    c->backup_target = NULL;
    return rc;
}

/* SQLite forbids other calls on the target connection during a backup, so a
 * backup into the database is a single operation. */
static int do_backup_into(struct connection *c, char **args)
{
    sqlite3_backup *backup;
    sqlite3 *source;
    int rc = open_database(args[1], SQLITE_OPEN_READWRITE, &source);

    if (rc != SQLITE_OK) {
        return rc;
    }
    backup = sqlite3_backup_init(c->db, args[0], source, "main");
    rc = backup == NULL ? sqlite3_extended_errcode(c->db)
                        : sqlite3_backup_step(backup, number(args[2]));
    if (rc == SQLITE_OK && strcmp(args[3], "complete") == 0) {
        rc = sqlite3_backup_step(backup, -1);
    }
    printf("%d;", sqlite3_backup_finish(backup));
    sqlite3_close(source);
    return rc;
}

static int do_checkpoint(struct connection *c, char **args)
{
    static const char *const modes[] = {"PASSIVE", "FULL", "RESTART",
                                        "TRUNCATE"};
    int mode = 0, frames, copied, rc;
    char sql[64];

    if (strcmp(args[2], "pragma") == 0) {
        snprintf(sql, sizeof sql, "PRAGMA %s.wal_checkpoint(%s)", args[0],
                 args[1]);
        return run_sql(c->db, sql);
    }
    while (mode < SQLITE_CHECKPOINT_TRUNCATE &&
           strcmp(args[1], modes[mode]) != 0) {
        mode++;
    }
    rc = sqlite3_wal_checkpoint_v2(c->db, args[0], mode, &frames, &copied);
    printf("%d|%d|%d;", rc == SQLITE_BUSY, frames, copied); /* as the pragma */
    return rc == SQLITE_BUSY ? SQLITE_OK : rc;
}

static int do_cacheflush(struct connection *c, char **args)
{
    (void)args;
    return sqlite3_db_cacheflush(c->db);
}

static int do_release_memory(struct connection *c, char **args)
{
    (void)args;
    return sqlite3_db_release_memory(c->db);
}

static int do_db_config(struct connection *c, char **args)
{
    int option = number(args[0]), value = number(args[1]), result = -1, rc;

    if (option == SQLITE_DBCONFIG_MAINDBNAME) {
        return sqlite3_db_config(c->db, option, value ? "renamed" : "main");
    }
    rc = sqlite3_db_config(c->db, option, value, &result);
    printf("%d;", result);
    return rc;
}

/* Prints what a driver can ask about a schema's file. */
static int do_describe(struct connection *c, char **args)
{
    const char *name = sqlite3_db_filename(c->db, args[0]);
    int moved = -1, reserved = -1;

    sqlite3_file_control(c->db, args[0], SQLITE_FCNTL_HAS_MOVED, &moved);
    sqlite3_file_control(c->db, args[0], SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    printf("%s|%s|%d|%d|%d;", name == NULL ? "NULL" : basename(name),
           sqlite3_uri_boolean(name, "own", 0) ? "own" : "",
           sqlite3_db_readonly(c->db, args[0]), moved, reserved);
    return SQLITE_OK;
}

/* Calls the methods of a database's files in the given order: d closes the
 * database, j closes its WAL or journal, and u unmaps the -shm. */
static void close_files(sqlite3 *db, const char *schema, const char *order)
{
    sqlite3_file *database = NULL, *journal = NULL;

    sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &database);
    sqlite3_file_control(db, schema, SQLITE_FCNTL_JOURNAL_POINTER, &journal);
    for (; *order != '\0'; order++) {
        sqlite3_file *file = *order == 'j' ? journal : database;

        if (file != NULL && file->pMethods != NULL) {
            int rc = *order == 'u' ? file->pMethods->xShmUnmap(file, 0)
                                   : file->pMethods->xClose(file);

            require(rc == SQLITE_OK, "close a file");
            require(*order == 'u' || file->pMethods == NULL,
                    "see that a file is closed");
        }
    }
}

/* Gives up a connection without sqlite3_close(), as Ruby's driver does. */
static void discard(struct connection *c, const char *order)
{
    static const char *const schemas[] = {"main", "aux", "local"};

    for (size_t i = 0; c->db != NULL && i < sizeof schemas / sizeof *schemas;
         i++) {
        close_files(c->db, schemas[i], order);
    }
    *c = (struct connection){0};
}

/* Plain SQLite would keep the locks of an open transaction permanently. */
static int do_discard(struct connection *c, char **args)
{
    if (c->backup != NULL ||
        sqlite3_txn_state(c->db, NULL) != SQLITE_TXN_NONE) {
        return do_close(c, args);
    }
    discard(c, args[0]);
    return SQLITE_OK;
}

/* A child discards every connection, whatever its state, and runs a statement
 * on a new one. The result is that statement's primary code. */
static int do_fork(struct connection *c, char **args)
{
    pid_t child;
    int status;

    (void)fflush(stdout);
    child = fork();
    if (child == 0) {
        for (int i = 0; i < CONNECTIONS; i++) {
            discard(&connections[i], args[0]);
        }
        status = open_database(args[1], SQLITE_OPEN_READWRITE, &c->db);
        status = status == SQLITE_OK ? run_sql(c->db, args[2]) : status;
        sqlite3_close(c->db);
        (void)fflush(stdout);
        _exit(status & 0xff);
    }
    require(
        child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status),
        "run a child");
    return WEXITSTATUS(status);
}

static const struct operation {
    const char *name;
    int (*run)(struct connection *c, char **args);
} operations[] = {
    {"open", do_open}, /* PATH ro|rw */
    {"close", do_close},
    {"sql", do_sql}, /* STATEMENT */
    {"dump", do_dump},
    {"prepare", do_prepare},         /* CURSOR STATEMENT */
    {"step", do_step},               /* CURSOR ROWS */
    {"reset", do_reset},             /* CURSOR */
    {"finalize", do_finalize},       /* CURSOR */
    {"blob_open", do_blob_open},     /* SCHEMA TABLE ROWID ro|rw */
    {"blob_reopen", do_blob_reopen}, /* ROWID */
    {"blob_read", do_blob_read},     /* OFFSET% LENGTH% */
    {"blob_write", do_blob_write},   /* OFFSET% LENGTH% */
    {"blob_close", do_blob_close},
    {"backup_start", do_backup_start}, /* SCHEMA TARGET PAGES */
    {"backup_finish", do_backup_finish},
    {"backup_into", do_backup_into}, /* SCHEMA SOURCE PAGES complete|abandon */
    {"checkpoint", do_checkpoint},   /* SCHEMA MODE pragma|api */
    {"cacheflush", do_cacheflush},
    {"release_memory", do_release_memory},
    {"db_config", do_db_config}, /* OPTION VALUE */
    {"describe", do_describe},   /* SCHEMA */
    {"discard", do_discard},     /* ORDER */
    {"fork", do_fork},           /* ORDER PATH STATEMENT */
    {NULL, NULL},
};

static void print_result(sqlite3 *db, int rc)
{
    printf("\t%d\t", rc);
    if (db != NULL && rc != SQLITE_OK && rc == sqlite3_extended_errcode(db)) {
        print_text(sqlite3_errmsg(db));
    }
    putchar('\t');
    if (db != NULL) {
        printf("main=%d aux=%d autocommit=%d changes=%d rowid=%lld",
               sqlite3_txn_state(db, "main"), sqlite3_txn_state(db, "aux"),
               sqlite3_get_autocommit(db), sqlite3_total_changes(db),
               sqlite3_last_insert_rowid(db));
    }
    putchar('\t');
    print_text(logged);
    logged[0] = '\0';
    putchar('\n');
    fflush(stdout);
}

static void execute(char *line)
{
    const struct operation *op = operations;
    struct connection *c;
    char *fields[FIELDS];
    int rc;

    for (int i = 0; i < FIELDS; i++) {
        fields[i] = line == NULL ? "" : strsep(&line, "\t\n");
    }
    timeout_ms = number(fields[0]);
    c = &connections[number(fields[1]) % CONNECTIONS];
    while (op->name != NULL && strcmp(op->name, fields[2]) != 0) {
        op++;
    }
    if (op->name == NULL) {
        print_result(NULL, operate_on_files(fields[2], fields + 3));
        return;
    }
    if (c->db != NULL) {
        sqlite3_busy_timeout(c->db, timeout_ms);
    }
    rc = c->db != NULL || op->run == do_open || op->run == do_fork
             ? op->run(c, fields + 3)
             : NO_HANDLE;
    print_result(c->db, rc);
}

static void load_extension(const char *path, const char *entry)
{
    sqlite3 *db;

    require(sqlite3_open(":memory:", &db) == SQLITE_OK &&
                sqlite3_enable_load_extension(db, 1) == SQLITE_OK &&
                sqlite3_load_extension(db, path, entry, NULL) == SQLITE_OK,
            "load the extension");
    sqlite3_close(db);
    vfs = entry == NULL ? "marmot" : NULL;
}

int main(int argc, char **argv)
{
    char line[4096];

    require(sqlite3_config(SQLITE_CONFIG_LOG, on_log, NULL) == SQLITE_OK,
            "install the log callback");
    if (argc > 1) {
        load_extension(argv[1], argv[2]);
    }
    while (fgets(line, sizeof line, stdin) != NULL) {
        execute(line);
    }
    return 0;
}
