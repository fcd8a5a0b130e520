/* marmot changes NAME: prints the events of GET /changes/NAME, one per line. */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/flags.h"
#include "base/limits.h"
#include "cli/changes/changes.h"

#define QUIET_S 30u /* A node sends data at least every 10 s. */

struct following {
    bool follow;          /* Also wait for future events. */
    uint64_t after, last; /* The range that existed when the stream began. */
    bool done;
    /* The parser's state within the current line. */
    enum { AT_START, IN_DATA, IN_ID, IN_OTHER } where;
    char field[8];
    size_t field_len;
    char id[64]; /* The id of the last complete transaction. */
    size_t id_len;
};

static void on_header(void *arg, const char *name, const char *value)
{
    struct following *f = arg;

    if (strcasecmp(name, "X-Marmot-Last") == 0) {
        f->last = strtoull(value, NULL, 10);
    } else if (strcasecmp(name, "X-Marmot-After") == 0) {
        f->after = strtoull(value, NULL, 10);
        snprintf(f->id, sizeof f->id, "%s", value);
    }
}

static void on_start(struct following *f, char c)
{
    f->field[f->field_len++] = c;
    f->field[f->field_len] = '\0';
    if (strcmp(f->field, "data: ") == 0) {
        f->where = IN_DATA;
    } else if (strcmp(f->field, "id: ") == 0) {
        f->where = IN_ID;
        f->id_len = 0;
    } else if (f->field_len == sizeof f->field - 1) {
        f->where = IN_OTHER;
    }
}

static void on_end(struct following *f)
{
    if (f->where == IN_DATA) {
        putchar('\n');
    } else if (f->where == IN_ID) {
        const char *txid = strchr(f->id, ':');
        f->done = !f->follow && txid != NULL &&
                  strtoull(txid + 1, NULL, 10) >= f->last;
    }
    f->where = AT_START;
    f->field_len = 0;
}

static int on_bytes(void *arg, const void *bytes, size_t len)
{
    struct following *f = arg;
    const char *text = bytes;

    f->done = f->done || (!f->follow && f->after >= f->last);
    for (size_t i = 0; i < len && !f->done; i++) {
        if (text[i] == '\n') {
            on_end(f);
        } else if (f->where == AT_START) {
            on_start(f, text[i]);
        } else if (f->where == IN_DATA) {
            const char *end = memchr(text + i, '\n', len - i);
            size_t n = end == NULL ? len - i : (size_t)(end - text) - i;
            fwrite(text + i, 1, n, stdout);
            i += n - 1;
        } else if (f->where == IN_ID && f->id_len < sizeof f->id - 1) {
            f->id[f->id_len++] = text[i];
            f->id[f->id_len] = '\0';
        }
    }
    return fflush(stdout) != 0 || f->done;
}

/* Returns the request path, which the caller frees, or NULL without memory. */
static char *path_of(const struct call *c)
{
    const char *txid = call_value(c, "after"), *names = call_value(c, "tables");
    char *after = curl_easy_escape(NULL, txid != NULL ? txid : "oldest", 0);
    char *tables = curl_easy_escape(NULL, names != NULL ? names : "*", 0);
    char *path = NULL;

    if (after == NULL || tables == NULL ||
        asprintf(&path, "/changes/%s?after=%s%s%s", c->argv[0], after,
                 names != NULL ? "&tables=" : "",
                 names != NULL ? tables : "") < 0) {
        path = NULL;
    }
    curl_free(after);
    curl_free(tables);
    return path;
}

int follow_command(const struct call *c)
{
    struct following f = {.follow = call_has(c, "follow")};
    struct http_sink sink = {&f, on_header, on_bytes};
    struct call call = *c;
    char *path;
    int rv;

    if (c->argc != 1 || strlen(c->argv[0]) > DB_NAME_MAX ||
        strpbrk(c->argv[0], "?#&/ ") != NULL) {
        cli_fail(
            "usage: marmot changes NAME [-after TXID] [-tables NAME,...] "
            "[-follow]");
        return 2;
    }
    path = path_of(c);
    if (path == NULL) {
        return cli_fail("out of memory");
    }
    if (call.timeout_s < QUIET_S) {
        call.timeout_s = QUIET_S;
    }
    rv = http_stream(&call, path, &sink);
    free(path);
    if (ferror(stdout)) {
        return 1; /* The reader has closed the pipe. */
    }
    if (!f.done && rv == 0) {
        return cli_fail("the node closed the stream. Continue with -after %s",
                        f.id);
    }
    return f.done ? 0 : rv;
}
