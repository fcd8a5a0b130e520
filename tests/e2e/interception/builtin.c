/* A program with a compiled-in SQLite, for test_builtin.py. Its arguments are a
 * database and a list of steps. An unknown step is SQL, whose rows or error it
 * prints. After "!", the SQL gets one step, and is never reset. */
#include <fcntl.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define THREADS 8

static sqlite3_vfs wrapper, *wrapped;
static int (*wrapped_open)(sqlite3_vfs *, const char *, sqlite3_file *, int,
                           int *);
static const char *path;
static sqlite3 *db;

static int print_row(void *arg, int count, char **values, char **names)
{
    (void)arg, (void)count, (void)names;
    return puts(values[0]) < 0;
}

static void run_sql(sqlite3 *connection, const char *sql)
{
    if (sqlite3_exec(connection, sql, print_row, NULL, NULL) != SQLITE_OK) {
        puts(sqlite3_errmsg(connection));
    }
}

static void step_once(const char *sql)
{
    sqlite3_stmt *statement;

    sqlite3_prepare_v2(db, sql, -1, &statement, NULL);
    puts(sqlite3_errstr(sqlite3_step(statement)));
}

static void *insert_row(void *arg)
{
    sqlite3 *connection;

    sqlite3_open(path, &connection);
    sqlite3_busy_timeout(connection, 30000);
    run_sql(connection, "INSERT INTO rows VALUES('thread', 1)");
    sqlite3_close(connection);
    return arg;
}

static void insert_in_threads(void)
{
    pthread_t threads[THREADS];

    for (int i = 0; i < THREADS; i++) {
        pthread_create(&threads[i], NULL, insert_row, NULL);
    }
    for (int i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
    }
}

static int open_wrapped(sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                        int flags, int *out_flags)
{
    (void)vfs;
    return wrapped_open(wrapped, name, file, flags, out_flags);
}

static void wrap_default_vfs(void)
{
    wrapped = sqlite3_vfs_find(NULL);
    wrapped_open = wrapped->xOpen;
    wrapper = *wrapped;
    wrapper.zName = "wrapper";
    wrapper.xOpen = open_wrapped;
    sqlite3_vfs_register(&wrapper, 1);
}

static void load_extension(const char *library)
{
    sqlite3 *loader;

    sqlite3_open(":memory:", &loader);
    sqlite3_enable_load_extension(loader, 1);
    printf("%d\n", sqlite3_load_extension(loader, library,
                                          "sqlite3_marmot_default_init", NULL));
    sqlite3_close(loader);
}

static void open_sidecar(void)
{
    char *wal = sqlite3_mprintf("%s-wal", path);

    puts(open(wal, O_RDWR | O_CLOEXEC) >= 0 ? "opened" : "refused");
    sqlite3_free(wal);
}

static void run_step(const char *step)
{
    if (strcmp(step, "open") == 0) {
        sqlite3_close(db);
        sqlite3_open(path, &db);
    } else if (strcmp(step, "lstat") == 0) {
        lstat(path, &(struct stat){0});
    } else if (strcmp(step, "config") == 0) {
        printf("%d\n", sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0));
    } else if (strcmp(step, "shutdown") == 0) {
        sqlite3_close(db);
        db = NULL;
        sqlite3_shutdown();
    } else if (strcmp(step, "reset-calls") == 0) {
        sqlite3_vfs_find(NULL)->xSetSystemCall(sqlite3_vfs_find(NULL), NULL,
                                               NULL);
    } else if (strcmp(step, "wrap") == 0) {
        wrap_default_vfs();
    } else if (strcmp(step, "threads") == 0) {
        insert_in_threads();
    } else if (strcmp(step, "sidecar") == 0) {
        open_sidecar();
    } else if (strcmp(step, "wait") == 0) {
        getchar();
    } else if (step[0] == '!') {
        step_once(step + 1);
    } else if (step[0] == '/') {
        load_extension(step);
    } else {
        run_sql(db, step);
    }
    fflush(stdout);
}

int main(int count, char **words)
{
    path = words[1];
    for (int i = 2; i < count; i++) {
        run_step(words[i]);
    }
    return sqlite3_close_v2(db);
}
