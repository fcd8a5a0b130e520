/* The requests that commands make, on top of cli/exchange.h. */
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "cli/database_label.h"
#include "cli/exchange.h"
#include "cli/internal.h"
#include "import/acting.h"
#include "wire/ids.h"

/* For so long a question is repeated, where the node says Retry-After. */
#define AGAIN_MS 10000u

/* ---- documents ----------------------------------------------------------- */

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

/* Runs a new exchange, which the caller closes. Returns true if the node has
 * answered with Retry-After. */
static bool perform(struct exchange *x, const struct call *c, const char *path,
                    const struct manner *how)
{
    curl_off_t wait_s = 0;

    if (!exchange_init(x, c, path)) {
        return false;
    }
    curl_easy_setopt(x->curl, CURLOPT_TIMEOUT, (long)c->timeout_s);
    if (how->tick != NULL) {
        curl_easy_setopt(x->curl, CURLOPT_NOPROGRESS, 0L);
        curl_easy_setopt(x->curl, CURLOPT_XFERINFOFUNCTION, on_progress);
        curl_easy_setopt(x->curl, CURLOPT_XFERINFODATA, how);
    }
    if (how->post) {
        curl_easy_setopt(x->curl, CURLOPT_POSTFIELDS, "");
    }
    acting_suspend(); /* -ca and the service's files may be private to root. */
    exchange_run(x);
    acting_resume();
    curl_easy_getinfo(x->curl, CURLINFO_RETRY_AFTER, &wait_s);
    return x->result == CURLE_OK && wait_s > 0;
}

static json_t *ask(const struct call *c, const char *path,
                   const struct manner *how)
{
    uint64_t begun = clock_ms();
    json_t *document = NULL;
    struct exchange x;

    while (perform(&x, c, path, how) &&
           clock_ms() - begun < AGAIN_MS + c->retry_ms) {
        exchange_close(&x);
        sleep(1);
    }
    if (x.result == CURLE_OK &&
        (x.status / 100 == 2 || (how->any && x.status == 503))) {
        document = exchange_parse_body(&x);
    }
    database_labels_learn(document);
    if (document == NULL) {
        exchange_explain(&x);
    }
    if (how->refused != NULL) {
        *how->refused = x.result == CURLE_COULDNT_CONNECT ||
                        x.status / 100 == 4 || x.key_error[0] != '\0';
    }
    exchange_close(&x);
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

int http_find_user(const struct call *c, uid_t *out)
{
    struct exchange x;
    int rv = exchange_init(&x, c, "/") ? exchange_find_user(&x, out) : -ENOMEM;

    exchange_close(&x);
    return rv;
}

/* ---- a stream of bytes --------------------------------------------------- */

struct stream {
    struct exchange exchange;
    struct http_sink *sink;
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

    curl_easy_getinfo(s->exchange.curl, CURLINFO_RESPONSE_CODE, &status);
    if (status != 200) {
        return buf_append(&s->exchange.body, data, size * n) == 0 ? size * n
                                                                  : 0;
    }
    return s->sink->bytes(s->sink->arg, data, size * n) == 0 ? size * n : 0;
}

int http_stream(const struct call *c, const char *path, struct http_sink *sink)
{
    struct stream s = {.sink = sink};
    struct exchange *x = &s.exchange;
    bool done;

    if (exchange_init(x, c, path)) {
        curl_easy_setopt(x->curl, CURLOPT_HEADERFUNCTION, on_header);
        curl_easy_setopt(x->curl, CURLOPT_HEADERDATA, &s);
        curl_easy_setopt(x->curl, CURLOPT_WRITEFUNCTION, on_bytes);
        curl_easy_setopt(x->curl, CURLOPT_WRITEDATA, &s);
        /* As long as something comes. */
        curl_easy_setopt(x->curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
        curl_easy_setopt(x->curl, CURLOPT_LOW_SPEED_TIME, (long)c->timeout_s);
        exchange_run(x);
    }
    done = x->result == CURLE_OK && x->status == 200;
    if (x->result == CURLE_PARTIAL_FILE || x->result == CURLE_RECV_ERROR) {
        cli_fail("%s: the connection closed before the answer was complete",
                 c->pane);
    } else if (!done && x->result != CURLE_WRITE_ERROR) {
        exchange_explain(x); /* The sink reports its own failure. */
    }
    exchange_close(x);
    return done ? 0 : 1;
}

json_t *http_status_of(const struct call *c, const char *name)
{
    char path[DB_NAME_MAX + 32];

    snprintf(path, sizeof path, "/status?%s%s",
             db_name_valid(name) ? "name=" : "limit=0",
             db_name_valid(name) ? name : "");
    return http_get(c, path, false);
}

void http_path_query(char *out, size_t size, const char *route,
                     const char *name, const char *path)
{
    char *escaped = curl_easy_escape(NULL, path, 0);

    if (escaped == NULL) {
        out_of_memory(3 * strlen(path));
    }
    snprintf(out, size, "/%s/%s?path=%s", route, name, escaped);
    curl_free(escaped);
}
