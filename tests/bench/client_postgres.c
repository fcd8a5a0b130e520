/* A connection to PostgreSQL, with prepared statements. Without libpq there is
 * no such driver. */
#include "tests/bench/client.h"

#if __has_include(<postgresql/libpq-fe.h>)
#include <errno.h>
#include <postgresql/libpq-fe.h>
#include <stdio.h>
#include <stdlib.h>

/* Where its SQL is not SQLite's. */
static const char *const own_sql[OPS] = {
    [OP_INSERT] = "INSERT INTO t(k, v) VALUES($1, $2)",
    [OP_FILL] =
        "INSERT INTO t(k, v) SELECT random() * 1e9,"
        " rpad('', 100, md5(i::text)) FROM generate_series(1, $1) i",
    [OP_READ] = "SELECT v FROM t WHERE id = $1",
};

static int finish(struct client *c, PGresult *result)
{
    ExecStatusType status = PQresultStatus(result);

    PQclear(result);
    if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK) {
        return 0;
    }
    snprintf(c->why, sizeof c->why, "%s", PQerrorMessage(c->connection));
    return -EIO;
}

static int postgres_open(struct client *c, const struct target *target)
{
    char url[700];
    int err = 0;

    snprintf(url, sizeof url,
             "postgresql://bench@%s/postgres?sslmode=disable&"
             "options=-csearch_path%%3D%s",
             target->address, target->database);
    c->connection = PQconnectdb(url);
    for (int op = 0; op < OPS && err == 0; op++) {
        const char name[] = {(char)('a' + op), '\0'};
        const char *sql = own_sql[op] ? own_sql[op] : statements[op].sql;
        err = finish(c, PQprepare(c->connection, name, sql, 0, NULL));
    }
    return err;
}

static int postgres_run(struct client *c, enum op op, int64_t number,
                        const char *text, int64_t *answer)
{
    const char name[] = {(char)('a' + op), '\0'};
    const int lengths[] = {0, TEXT_BYTES}, binary[] = {0, 1};
    char digits[24];
    const char *values[] = {digits, text};
    PGresult *result;

    snprintf(digits, sizeof digits, "%lld", (long long)number);
    result = PQexecPrepared(c->connection, name,
                            statements[op].number + statements[op].text, values,
                            lengths, binary, 0);
    if (PQntuples(result) > 0) {
        *answer = strtoll(PQgetvalue(result, 0, 0), NULL, 10);
    }
    return finish(c, result);
}

static void postgres_close(struct client *c)
{
    PQfinish(c->connection);
}

const struct client_driver client_postgres = {postgres_open, postgres_run,
                                              postgres_close};
#else
const struct client_driver client_postgres = {0};
#endif
