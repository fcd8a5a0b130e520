#include "changes/sinks/url.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/match.h"

#define TABLES "tables="
#define STRICT "debezium+"
#define HIDDEN "..."

const char *url_of_program(const char *argument)
{
    const char *url = getenv(URL_VARIABLE);

    return url != NULL && *url != '\0' ? url : argument;
}

bool url_is_strict(const char *url)
{
    return starts_with(url, STRICT);
}

const char *url_target(const char *url)
{
    return url_is_strict(url) ? url + strlen(STRICT) : url;
}

bool url_is_exec(const char *url)
{
    return starts_with(url_target(url), "exec:");
}

static void decode(char *text)
{
    char *out = text;

    for (; *text != '\0'; text++) {
        if (*text == '%' && isxdigit((unsigned char)text[1]) &&
            isxdigit((unsigned char)text[2])) {
            const char digits[3] = {text[1], text[2], '\0'};
            *out++ = (char)strtoul(digits, NULL, 16);
            text += 2;
        } else {
            *out++ = *text;
        }
    }
    *out = '\0';
}

static const char *find_tables(const char *url)
{
    const char *at = strchr(url, '?');

    while (at != NULL && !starts_with(at + 1, TABLES)) {
        at = strchr(at + 1, '&');
    }
    return at == NULL ? NULL : at + 1 + strlen(TABLES);
}

char *url_tables(const char *url)
{
    const char *at = find_tables(url);
    char *value = at == NULL ? NULL : strndup(at, strcspn(at, "&#"));

    if (value != NULL) {
        decode(value);
    }
    return value;
}

/* ---- without secrets ----------------------------------------------------- */

/* A string that is truncated when it is full. */
struct text {
    char *bytes;
    size_t len, size;
};

static void add(struct text *t, const char *bytes, size_t len)
{
    size_t space = t->size - 1 - t->len;

    len = len < space ? len : space;
    memcpy(t->bytes + t->len, bytes, len);
    t->len += len;
    t->bytes[t->len] = '\0';
}

/* Adds the HOST:PORT of [USER:PASSWORD@]HOST:PORT. If the port is not a number,
 * the text is probably the start of a password that contains a delimiter. */
static void add_server(struct text *t, const char *server, size_t len)
{
    const char *end = server + len, *at = memrchr(server, '@', len);
    const char *host = at == NULL ? server : at + 1;
    const char *colon = memrchr(host, ':', (size_t)(end - host));

    if (colon != NULL && end[-1] != ']' &&
        colon + 1 + strspn(colon + 1, "0123456789") < end) {
        add(t, HIDDEN, strlen(HIDDEN));
    } else {
        add(t, host, (size_t)(end - host));
    }
}

static void add_command(struct text *t, const char *command)
{
    const char *scheme;

    while ((scheme = strstr(command, "://")) != NULL) {
        const char *server = scheme + 3;
        const char *at = memrchr(server, '@', strcspn(server, "/ \t'\""));
        add(t, command, (size_t)(server - command));
        command = at == NULL ? server : at + 1;
    }
    add(t, command, strlen(command));
}

/* Adds SERVER[,SERVER...], where each may have a scheme, and returns the rest
 * of the URL. */
static const char *add_servers(struct text *t, const char *at)
{
    for (;;) {
        size_t len = strcspn(at, ":,/?#");
        if (starts_with(at + len, "://")) {
            add(t, at, len + 3);
            at += len + 3;
        }
        len = strcspn(at, ",/?#");
        add_server(t, at, len);
        if (at[len] != ',') {
            return at + len;
        }
        add(t, ",", 1);
        at += len + 1;
    }
}

/* The path of a NATS URL names the stream. In a webhook it is often a token. */
static void add_path(struct text *t, const char *url, const char *path)
{
    size_t len = strcspn(path, "?#");
    bool nats = starts_with(url, "nats://") || starts_with(url, "tls://");

    if (len <= 1 || (nats && memchr(path, '@', len) == NULL)) {
        add(t, path, len);
    } else {
        add(t, "/" HIDDEN, strlen("/" HIDDEN));
    }
}

void url_show(const char *url, char *out, size_t size)
{
    const char *tables = find_tables(url);
    struct text t = {.bytes = out, .size = size};

    *out = '\0';
    if (url_is_exec(url)) {
        add_command(&t, url);
        return;
    }
    add_path(&t, url, add_servers(&t, url));
    if (tables != NULL) {
        add(&t, "?" TABLES, strlen("?" TABLES));
        add(&t, tables, strcspn(tables, "&#"));
    }
}

/* Hashes the URL in pieces, leaving out each ":PASSWORD" before an "@". */
uint64_t url_public_id(const char *url)
{
    const char *piece = url, *colon = NULL;
    uint64_t hash = 0;

    for (const char *at = url; *at != '\0'; at++) {
        if (*at == '/') {
            colon = NULL;
        } else if (*at == ':' && colon == NULL) {
            colon = at;
        } else if (*at == '@' && colon != NULL) {
            hash = XXH3_64bits_withSeed(piece, (size_t)(colon - piece), hash);
            piece = at;
            colon = NULL;
        }
    }
    return XXH3_64bits_withSeed(piece, strlen(piece), hash);
}
