/* rqlite's HTTP interface, over one connection that stays open. */
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/bench/client.h"

#define VALUES "\"values\":[["

/* The beginning of an answer is all that is needed. */
static size_t on_answer(char *bytes, size_t size, size_t n, void *data)
{
    struct client *c = data;
    size_t at = strlen(c->why);

    snprintf(c->why + at, sizeof c->why - at, "%.*s", (int)(size * n), bytes);
    return size * n;
}

static int rqlite_open(struct client *c, const struct target *target)
{
    static struct curl_slist json = {"Content-Type: application/json", NULL};
    char url[600];

    snprintf(url, sizeof url, "http://%s/db/request", target->address);
    c->connection = curl_easy_init();
    curl_easy_setopt(c->connection, CURLOPT_URL, url);
    curl_easy_setopt(c->connection, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(c->connection, CURLOPT_HTTPHEADER, &json);
    curl_easy_setopt(c->connection, CURLOPT_WRITEFUNCTION, on_answer);
    curl_easy_setopt(c->connection, CURLOPT_WRITEDATA, c);
    return c->connection != NULL ? 0 : -EIO;
}

static int rqlite_run(struct client *c, enum op op, int64_t number,
                      const char *text, int64_t *answer)
{
    const struct statement *s = &statements[op];
    char first[32] = "", second[TEXT_BYTES + 8] = "", body[512];
    const char *values;

    if (s->number) {
        snprintf(first, sizeof first, ",%lld", (long long)number);
    }
    if (s->text) {
        snprintf(second, sizeof second, ",\"%.*s\"", TEXT_BYTES, text);
    }
    snprintf(body, sizeof body, "[[\"%s\"%s%s]]", s->sql, first, second);
    curl_easy_setopt(c->connection, CURLOPT_COPYPOSTFIELDS, body);
    c->why[0] = '\0';
    if (curl_easy_perform(c->connection) != CURLE_OK ||
        strstr(c->why, "\"results\"") == NULL ||
        strstr(c->why, "\"error\"") != NULL) {
        return -EIO;
    }
    values = strstr(c->why, VALUES);
    if (values != NULL) {
        *answer = strtoll(values + strlen(VALUES), NULL, 10);
    }
    return 0;
}

static void rqlite_close(struct client *c)
{
    curl_easy_cleanup(c->connection);
}

const struct client_driver client_rqlite = {rqlite_open, rqlite_run,
                                            rqlite_close};
