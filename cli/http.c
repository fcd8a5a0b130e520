/* One request, one answer, by libcurl. AUTH_KEY goes the way the node reads it
 * (base/auth_key.h). */
#include <curl/curl.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/auth_key.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/limits.h"
#include "base/peer_user.h"
#include "cli/acting.h"
#include "cli/config.h"
#include "cli/internal.h"

#define ANSWER_BYTES_MAX (64u << 20)

/* For so long a question is repeated, where the node says Retry-After. */
#define AGAIN_MS 10000u
#define ACCEPT_POLL_US 1000u

static size_t on_data(char *data, size_t size, size_t n, void *to)
{
    return buf_append(to, data, size * n) == 0 ? size * n : 0;
}

static void set_url(CURL *curl, const struct call *c, const char *path)
{
    char url[2 * ADDRESS_MAX + 256 + 3 * PATH_MAX];
    size_t len = strlen(c->pane);

    while (len > 0 && c->pane[len - 1] == '/') {
        len--;
    }
    snprintf(url, sizeof url, "%s%.*s%s",
             strstr(c->pane, "://") == NULL ? "http://" : "", (int)len, c->pane,
             path);
    curl_easy_setopt(curl, CURLOPT_URL, url);
}

static struct curl_slist *set_key(CURL *curl, const char *key)
{
    struct curl_slist *headers = NULL;
    char line[2048];

    if (key == NULL || key[0] == '\0') {
        return NULL;
    }
    if (auth_key_is_header(key)) {
        snprintf(line, sizeof line, "Authorization: %s", key);
        headers = curl_slist_append(NULL, line);
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    } else {
        curl_easy_setopt(curl, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
        curl_easy_setopt(curl, CURLOPT_USERPWD, key);
    }
    return headers;
}

/* Ready but for what is done with the answer; NULL: out of memory. */
static CURL *prepare(const struct call *c, const char *path,
                     struct curl_slist **headers)
{
    CURL *curl = curl_easy_init();

    if (curl == NULL) {
        return NULL;
    }
    set_url(curl, c, path);
    *headers = set_key(curl, c->key);
    if (c->ca != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, c->ca);
    }
    if (c->pinned) {
        curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    /* A proxy that is meant for the web does not lead to a node. */
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT,
                     (long)(c->timeout_s < 30 ? c->timeout_s : 30));
    return curl;
}

/* What is done besides asking. */
struct manner {
    bool post;
    bool any; /* an answer 503 counts */
    void (*tick)(void *arg);
    void *arg;
    bool *refused; /* See http_post_outcome(). It may be NULL. */
};

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c,
                       curl_off_t d)
{
    const struct manner *how = arg;

    (void)a, (void)b, (void)c, (void)d;
    how->tick(how->arg);
    return 0;
}

/* Returns libcurl's code. */
static CURLcode perform(const struct call *c, const char *path,
                        const struct manner *how, struct buf *body,
                        long *status, bool *again)
{
    curl_off_t wait_s = 0;
    struct curl_slist *headers;
    CURL *curl = prepare(c, path, &headers);
    CURLcode rv;

    if (curl == NULL) {
        return CURLE_OUT_OF_MEMORY;
    }
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)c->timeout_s);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, body);
    if (how->tick != NULL) {
        curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
        curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
        curl_easy_setopt(curl, CURLOPT_XFERINFODATA, how);
    }
    if (how->post) {
        curl_easy_setopt(curl, CURLOPT_POSTFIELDS, "");
    }
    acting_suspend(); /* The node admits root, and -ca may be private. */
    rv = curl_easy_perform(curl);
    acting_resume();
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, status);
    curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &wait_s);
    *again = wait_s > 0;
    curl_slist_free_all(headers);
    curl_easy_cleanup(curl);
    return rv;
}

static void complain(const struct call *c, const json_t *document, long status)
{
    const char *why = json_string_value(json_object_get(document, "error"));
    const char *hint =
        status == 401 ? " (set it in the environment of this command)" : "";

    if (c->quiet) {
        return;
    }
    if (why == NULL) {
        cli_fail(
            "%s answers with status %ld and an unknown body. Check that -pane "
            "names a node's control pane",
            c->pane, status);
    } else {
        cli_fail("%s%s", why, hint);
    }
}

static void out_of_reach(const struct call *c, CURLcode rv)
{
    const char *unit = c->config != NULL && c->config->node.is_named
                           ? c->config->node.unit
                           : "marmot";

    if (c->quiet) {
        return;
    }
    if (rv == CURLE_PEER_FAILED_VERIFICATION ||
        rv == CURLE_SSL_CACERT_BADFILE) {
        cli_fail("%s: %s. Pass the certificate of its CA with -ca FILE",
                 c->pane, curl_easy_strerror(rv));
    } else if (rv == CURLE_OPERATION_TIMEDOUT) {
        cli_fail(
            "cannot reach the pane of a node at %s: %s. If the node is "
            "running, its disk may be full or stalled. Read its log, for "
            "example with journalctl -u %.*s",
            c->pane, curl_easy_strerror(rv), (int)strcspn(unit, "."), unit);
    } else {
        cli_fail(
            "cannot reach the pane of a node at %s: %s; start the node, or "
            "name another one with "
            "-pane HOST:PORT%s",
            c->pane, curl_easy_strerror(rv),
            rv == CURLE_GOT_NOTHING ? ", or https://HOST:PORT" : "");
    }
}

/* As `perform`, and again for a while where the node asks for it. */
static CURLcode perform_patiently(const struct call *c, const char *path,
                                  const struct manner *how, struct buf *body,
                                  long *status)
{
    uint64_t begun = clock_ms();
    bool again = false;
    CURLcode rv;

    do {
        body->len = 0;
        if (again) {
            sleep(1);
        }
        rv = perform(c, path, how, body, status, &again);
    } while (rv == CURLE_OK && again &&
             clock_ms() - begun < AGAIN_MS + c->retry_ms);
    return rv;
}

static json_t *ask(const struct call *c, const char *path,
                   const struct manner *how)
{
    json_t *document = NULL;
    struct buf body;
    long status = 0;
    CURLcode rv;

    buf_init(&body, ANSWER_BYTES_MAX);
    rv = perform_patiently(c, path, how, &body, &status);
    if (rv != CURLE_OK) {
        out_of_reach(c, rv);
    } else {
        document = json_loadb((const char *)body.data, body.len, 0, NULL);
        if (document == NULL ||
            !(status / 100 == 2 || (how->any && status == 503))) {
            complain(c, document, status);
            json_decref(document);
            document = NULL;
        }
    }
    if (how->refused != NULL) {
        *how->refused = rv == CURLE_COULDNT_CONNECT || status / 100 == 4;
    }
    buf_close(&body);
    return document;
}

json_t *http_get(const struct call *c, const char *path, bool any)
{
    return ask(c, path, &(struct manner){.any = any});
}

json_t *http_post(const struct call *c, const char *path)
{
    return ask(c, path, &(struct manner){.post = true});
}

json_t *http_post_outcome(const struct call *c, const char *path, bool *refused)
{
    return ask(c, path, &(struct manner){.post = true, .refused = refused});
}

json_t *http_post_watched(const struct call *c, const char *path,
                          void (*tick)(void *arg), void *arg)
{
    return ask(c, path,
               &(struct manner){.post = true, .tick = tick, .arg = arg});
}

/* ---- the user of the node ------------------------------------------------ */

/* A connection has no user until the node has accepted it. */
static int await_user(int fd, uid_t *out)
{
    uint64_t until_ms = clock_ms() + AGAIN_MS;
    int rv;

    while ((rv = peer_user(fd, out)) == ERR_NOT_FOUND &&
           clock_ms() < until_ms) {
        usleep(ACCEPT_POLL_US);
    }
    return rv;
}

int http_find_user(const struct call *c, uid_t *out)
{
    struct curl_slist *headers;
    CURL *curl = prepare(c, "/", &headers);
    curl_socket_t fd;
    int rv = ERR_IO;

    if (curl == NULL) {
        return -ENOMEM;
    }
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L);
    if (curl_easy_perform(curl) == CURLE_OK &&
        curl_easy_getinfo(curl, CURLINFO_ACTIVESOCKET, &fd) == CURLE_OK) {
        rv = await_user(fd, out);
    }
    curl_slist_free_all(headers);
    curl_easy_cleanup(curl);
    return rv;
}

/* ---- a stream of bytes --------------------------------------------------- */

struct stream {
    CURL *curl;
    struct http_sink *sink;
    struct buf complaint; /* the body of an answer that is none of ours */
};

static size_t on_header(char *line, size_t size, size_t n, void *to)
{
    struct stream *s = to;
    char text[512];
    char *colon;
    size_t len = size * n;

    if (len < sizeof text) {
        memcpy(text, line, len);
        text[len] = '\0';
        text[strcspn(text, "\r\n")] = '\0';
        colon = strchr(text, ':');
        if (colon != NULL) {
            *colon = '\0';
            s->sink->header(s->sink->arg, text,
                            colon + 1 + strspn(colon + 1, " \t"));
        }
    }
    return len;
}

static size_t on_bytes(char *data, size_t size, size_t n, void *to)
{
    struct stream *s = to;
    long status = 0;

    curl_easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &status);
    if (status != 200) {
        return on_data(data, size, n, &s->complaint);
    }
    return s->sink->bytes(s->sink->arg, data, size * n) == 0 ? size * n : 0;
}

/* What went wrong, if anything did. */
static void explain(const struct call *c, const struct stream *s, CURLcode rv,
                    long status)
{
    json_t *document;

    if (rv == CURLE_OK && status != 200) {
        document = json_loadb((const char *)s->complaint.data, s->complaint.len,
                              0, NULL);
        complain(c, document, status);
        json_decref(document);
    } else if (rv == CURLE_PARTIAL_FILE || rv == CURLE_RECV_ERROR) {
        cli_fail("%s: the connection closed before the answer was complete",
                 c->pane);
    } else if (rv != CURLE_OK && rv != CURLE_WRITE_ERROR) {
        out_of_reach(c, rv); /* the sink says itself why it failed */
    }
}

int http_stream(const struct call *c, const char *path, struct http_sink *sink)
{
    struct stream s = {.sink = sink};
    struct curl_slist *headers;
    long status = 0;
    CURLcode rv;

    s.curl = prepare(c, path, &headers);
    if (s.curl == NULL) {
        return cli_fail("out of memory");
    }
    buf_init(&s.complaint, ANSWER_BYTES_MAX);
    curl_easy_setopt(s.curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(s.curl, CURLOPT_HEADERDATA, &s);
    curl_easy_setopt(s.curl, CURLOPT_WRITEFUNCTION, on_bytes);
    curl_easy_setopt(s.curl, CURLOPT_WRITEDATA, &s);
    /* As long as something comes. */
    curl_easy_setopt(s.curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(s.curl, CURLOPT_LOW_SPEED_TIME, (long)c->timeout_s);
    rv = curl_easy_perform(s.curl);
    curl_easy_getinfo(s.curl, CURLINFO_RESPONSE_CODE, &status);
    explain(c, &s, rv, status);
    curl_slist_free_all(headers);
    curl_easy_cleanup(s.curl);
    buf_close(&s.complaint);
    return rv == CURLE_OK && status == 200 ? 0 : 1;
}

json_t *http_status_of(const struct call *c, const char *name)
{
    char path[DB_NAME_MAX + 32];

    snprintf(path, sizeof path, "/status?%s%s",
             database_name_valid(name) ? "name=" : "limit=0",
             database_name_valid(name) ? name : "");
    return http_get(c, path, false);
}

void http_path_query(char *out, size_t size, const char *route,
                     const char *name, const char *path)
{
    size_t used = (size_t)snprintf(out, size, "/%s/%s?path=", route, name);

    for (; *path != '\0' && used + 4 <= size; path++) {
        used += (size_t)snprintf(out + used, size - used, "%%%02x",
                                 (unsigned char)*path);
    }
}
