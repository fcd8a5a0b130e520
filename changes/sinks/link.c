/* A connection to a NATS server. It does not reconnect automatically, because
 * the publisher must first read again what the stream has. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/escape.h"
#include "changes/sinks/feed.h"
#include "changes/sinks/nats.h"
#include "changes/sinks/url.h"

#define CONNECT_MS 5000

/* ---- the URL ------------------------------------------------------------- */

static int add_server(struct nats_target *t, const char *scheme, size_t len,
                      const char *server)
{
    int most = (int)(sizeof t->servers / sizeof t->servers[0]);

    if (*server == '\0' || t->n_servers == most) {
        return -1;
    }
    return asprintf(&t->servers[t->n_servers++], "%.*s%s",
                    strstr(server, "://") != NULL ? 0 : (int)len, scheme,
                    server) < 0
               ? -1
               : 0;
}

static void set_filter(struct nats_target *t, const char *url)
{
    t->tables = url_tables(url);
    if (t->tables == NULL) {
        snprintf(t->filter, sizeof t->filter, "all");
    } else {
        snprintf(t->filter, sizeof t->filter, "%016" PRIx64,
                 (uint64_t)XXH3_64bits(t->tables, strlen(t->tables)));
    }
}

int target_parse(struct nats_target *t, const char *url, const char *db)
{
    const char *hosts = strstr(url, "://");
    char *copy, *left, *one, *path = NULL;
    size_t scheme;
    int rv = 0;

    *t = (struct nats_target){.db = db};
    if (hosts == NULL) {
        return -1;
    }
    hosts += 3;
    scheme = (size_t)(hosts - url);
    copy = strndup(hosts, strcspn(hosts, "?#"));
    if (copy == NULL) {
        return -1;
    }
    /* A server may be given as a whole URL. */
    for (char *at = copy; path == NULL && (at = strchr(at, '/')) != NULL;) {
        if (strncmp(at, "//", 2) == 0) {
            at += 2;
        } else {
            path = at;
        }
    }
    if (path != NULL) {
        *path++ = '\0';
        t->stream = *path == '\0' ? NULL : strdup(path);
    }
    left = copy;
    while (rv == 0 && (one = strsep(&left, ",")) != NULL) {
        rv = add_server(t, url, scheme, one);
    }
    free(copy);
    for (int i = 0; rv == 0 && i < t->n_servers; i++) {
        t->tls = t->tls || strncmp(t->servers[i], "tls://", 6) == 0;
    }
    set_filter(t, url);
    return rv;
}

void target_free(struct nats_target *t)
{
    for (int i = 0; i < t->n_servers; i++) {
        free(t->servers[i]);
    }
    free(t->stream);
    free(t->tables);
}

/* ---- the connection ------------------------------------------------------ */

/* Strips the source location from a library error: "(conn.c:2088): ...". */
static const char *without_place(const char *text)
{
    const char *end = *text == '(' ? strstr(text, "): ") : NULL;

    return end == NULL ? text : end + 3;
}

int link_fail(struct link *l, const char *what, natsStatus status)
{
    const char *text = natsStatus_GetText(status), *detail = "";

    if (l->nc != NULL) {
        (void)natsConnection_GetLastError(l->nc, &detail);
    }
    if (detail == NULL || *detail == '\0') {
        detail = nats_GetLastError(NULL);
    }
    detail = detail == NULL ? "" : without_place(detail);
    snprintf(l->why, sizeof l->why, "%s: %s%s%s", what, text,
             *detail != '\0' && strcmp(detail, text) != 0 ? ": " : "",
             strcmp(detail, text) != 0 ? detail : "");
    escape_text(l->why, sizeof l->why);
    return -1;
}

int link_fail_stream(struct link *l, const char *what, natsStatus status,
                     jsErrCode code)
{
    char text[300];

    snprintf(text, sizeof text, "%s stream %s (%d)", what, l->target->stream,
             (int)code);
    return link_fail(l, text, status);
}

/* The variables have the same names as in the NATS command-line tools. */
static natsStatus set_secrets(natsOptions *o)
{
    const char *creds = feed_setting("NATS_CREDS");
    const char *user = feed_setting("NATS_USER");
    const char *password = feed_setting("NATS_PASSWORD");
    const char *ca = feed_setting("NATS_CA");
    const char *cert = feed_setting("NATS_CERT");
    const char *key = feed_setting("NATS_KEY");
    natsStatus s = NATS_OK;

    if (creds != NULL) {
        s = natsOptions_SetUserCredentialsFromFiles(o, creds, NULL);
    }
    if (s == NATS_OK && user != NULL) {
        s = password != NULL ? natsOptions_SetUserInfo(o, user, password)
                             : natsOptions_SetToken(o, user);
    }
    if (s == NATS_OK && ca != NULL) {
        s = natsOptions_LoadCATrustedCertificates(o, ca);
    }
    if (s == NATS_OK && cert != NULL && key != NULL) {
        s = natsOptions_LoadCertificatesChain(o, cert, key);
    }
    return s;
}

/* A server refuses a message with an asynchronous error, which no call
 * returns. */
static void on_error(natsConnection *nc, natsSubscription *sub, natsStatus s,
                     void *arg)
{
    (void)nc;
    (void)sub;
    (void)s;
    (void)arg;
}

static natsStatus connect_to(struct link *l)
{
    const struct nats_target *t = l->target;
    natsOptions *o = NULL;
    natsStatus s = natsOptions_Create(&o);

    if (s == NATS_OK) {
        s = natsOptions_SetServers(o, (const char **)t->servers, t->n_servers);
    }
    if (s == NATS_OK) {
        s = natsOptions_SetAllowReconnect(o, false);
    }
    if (s == NATS_OK) {
        s = natsOptions_SetTimeout(o, CONNECT_MS);
    }
    if (s == NATS_OK) {
        s = natsOptions_SetName(o, "marmot");
    }
    if (s == NATS_OK) { /* Without a handler, the library prints errors. */
        s = natsOptions_SetErrorHandler(o, on_error, NULL);
    }
    if (s == NATS_OK) { /* the library itself ignores the scheme */
        s = natsOptions_SetSecure(o, t->tls);
    }
    if (s == NATS_OK) {
        s = set_secrets(o);
    }
    if (s == NATS_OK) {
        s = natsConnection_Connect(&l->nc, o);
    }
    natsOptions_Destroy(o);
    return s;
}

int link_open(struct link *l, const struct nats_target *t)
{
    natsStatus s;

    *l = (struct link){.target = t};
    s = connect_to(l);
    if (s != NATS_OK) {
        l->nc = NULL;
        return link_fail(l,
                         s == NATS_SECURE_CONNECTION_WANTED
                             ? "tls:// needs a server that offers TLS; add a "
                               "tls block to its configuration"
                             : "no connection",
                         s);
    }
    l->bytes_max = (size_t)natsConnection_GetMaxPayload(l->nc);
    return t->stream == NULL ? 0 : stream_open(l);
}

void link_close(struct link *l)
{
    jsCtx_Destroy(l->js);
    natsConnection_Destroy(l->nc);
    l->js = NULL;
    l->nc = NULL;
}
