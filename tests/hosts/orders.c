/* Usage: orders DATABASE PORT
 *
 * A server with a compiled-in SQLite, which has the thread name of sqlx. Its
 * own default VFS keeps it from getting Marmot's. A GET of /begin opens a
 * transaction and writes, /commit ends it, and /add does both. The answer is
 * "ok" or SQLite's message. */
#include <netinet/in.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define BEGIN "BEGIN IMMEDIATE; INSERT INTO orders VALUES(1);"

static const char *answer(sqlite3 *db, const char *request)
{
    const char *sql = strstr(request, "GET /begin")    ? BEGIN
                      : strstr(request, "GET /commit") ? "COMMIT"
                      : strstr(request, "GET /add")    ? BEGIN "COMMIT"
                                                       : "";

    return sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK
               ? "ok"
               : sqlite3_errmsg(db);
}

int main(int argc, char **argv)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    sqlite3_vfs own = *sqlite3_vfs_find(NULL);
    sqlite3 *db = NULL;

    own.zName = "own";
    if (argc != 3 || sqlite3_vfs_register(&own, 1) != SQLITE_OK ||
        sqlite3_open(argv[1], &db) != SQLITE_OK) {
        return 1;
    }
    prctl(PR_SET_NAME, "sqlx-sqlite-worker-0");
    sqlite3_busy_timeout(db, 30000);
    address.sin_port = htons((uint16_t)strtol(argv[2], NULL, 10));
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (sqlite3_exec(db, "CREATE TABLE IF NOT EXISTS orders(n)", NULL, NULL,
                     NULL) != SQLITE_OK ||
        bind(listener, (struct sockaddr *)&address, sizeof address) != 0 ||
        listen(listener, 8) != 0) {
        return 1;
    }
    for (;;) {
        int client = accept(listener, NULL, NULL);
        char request[4096] = "";

        if (read(client, request, sizeof request - 1) > 0) {
            dprintf(client, "HTTP/1.0 200 OK\r\n\r\n%s", answer(db, request));
        }
        /* Closing with an unread body would reset the connection. */
        shutdown(client, SHUT_WR);
        while (read(client, request, sizeof request) > 0) {
        }
        close(client);
    }
}
