/* The protocol is that of client.py, for one statement, one thread and no RATE.
 * With the last argument "request", each run of the statement has a connection
 * of its own. The client first loads the library that EXTENSION names. It also
 * reports all "runs" and their "seconds", since one run can outlast the time.
 */
#include <sqlite3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

static void require(int rc, sqlite3 *db)
{
    if (rc != SQLITE_OK) {
        fprintf(stderr, "client: %s\n", sqlite3_errmsg(db));
        exit(1);
    }
}

static void load(const char *extension)
{
    sqlite3 *db;

    sqlite3_open(":memory:", &db);
    sqlite3_enable_load_extension(db, 1);
    require(sqlite3_load_extension(db, extension, NULL, NULL), db);
    sqlite3_close(db);
}

static sqlite3_stmt *open_statement(const char *path, const char *text)
{
    sqlite3_stmt *statement;
    sqlite3 *db;
    int rc = sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI,
                             NULL);

    require(rc, db);
    require(
        sqlite3_exec(db, "PRAGMA busy_timeout=5000; PRAGMA synchronous=FULL",
                     NULL, NULL, NULL),
        db);
    require(sqlite3_prepare_v2(db, text, -1, &statement, NULL), db);
    return statement;
}

static void close_statement(sqlite3_stmt *statement)
{
    sqlite3 *db = sqlite3_db_handle(statement);

    sqlite3_finalize(statement);
    require(sqlite3_close(db), db);
}

static void repeat(const char *path, const char *text, double seconds,
                   bool reopens)
{
    sqlite3_stmt *statement = open_statement(path, text);
    unsigned done = 0, failed = 0, runs = 0;
    uint64_t start_us, end_us;

    puts("ready");
    fflush(stdout);
    (void)getchar();
    start_us = clock_us();
    end_us = start_us + (uint64_t)(seconds * 1e6);
    for (; runs == 0 || clock_us() < end_us; runs++) {
        if (reopens) {
            close_statement(statement);
            statement = open_statement(path, text);
        }
        sqlite3_bind_int64(statement, 1, random() % (1 << 30));
        while (sqlite3_step(statement) == SQLITE_ROW) {
        }
        if (sqlite3_reset(statement) != SQLITE_OK) {
            failed++;
        } else if (clock_us() < end_us) {
            done++;
        }
    }
    printf(
        "{\"done\": %u, \"failed\": %u, \"latencies\": [], \"runs\": %u, "
        "\"seconds\": %f}\n",
        done, failed, runs, (double)(clock_us() - start_us) / 1e6);
    close_statement(statement);
}

int main(int argc, char **argv)
{
    const char *extension = getenv("EXTENSION");

    if (argc < 7) {
        fputs("usage: client PATH STATEMENT 1 SECONDS 0 ARGUMENT\n", stderr);
        return 2;
    }
    if (extension != NULL) {
        load(extension);
    }
    srandom((unsigned)clock_us());
    repeat(argv[1], argv[2], strtod(argv[4], NULL),
           strcmp(argv[6], "request") == 0);
    return 0;
}
