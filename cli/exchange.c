#include "cli/exchange.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/auth_key.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/json_fields.h"
#include "base/peer_user.h"
#include "cli/config.h"
#include "cli/database_label.h"
#include "cli/internal.h"

#define ANSWER_BYTES_MAX (64u << 20)
#define ACCEPT_MS 10000u
#define ACCEPT_POLL_US 1000u

static size_t on_data(char *data, size_t size, size_t n, void *to)
{
    return buf_append(to, data, size * n) == 0 ? size * n : 0;
}

static void print_url(const struct call *c, const char *path, char *out,
                      size_t size)
{
    size_t len = strlen(c->pane);

    while (len > 0 && c->pane[len - 1] == '/') {
        len--;
    }
    snprintf(out, size, "%s%.*s%s",
             strstr(c->pane, "://") == NULL ? "http://" : "", (int)len, c->pane,
             path);
}

/* ---- the user of the node ------------------------------------------------ */

/* A connection has no user until the node has accepted it. */
static int await_user(int fd, uid_t *out)
{
    uint64_t until_ms = clock_ms() + ACCEPT_MS;
    int rv;

    while ((rv = peer_user(fd, out)) == ERR_NOT_FOUND &&
           clock_ms() < until_ms) {
        usleep(ACCEPT_POLL_US);
    }
    return rv;
}

/* libcurl does not name its socket during a transfer. */
static int on_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
    struct exchange *x = arg;

    (void)purpose;
    x->sockets[x->n_sockets++ % EXCHANGE_SOCKETS] = fd;
    return CURL_SOCKOPT_OK;
}

/* Returns the socket with the local port `port`, or -1. Both families have the
 * port at the same offset. */
static int find_socket(const struct exchange *x, int port)
{
    for (unsigned i = 0; i < x->n_sockets && i < EXCHANGE_SOCKETS; i++) {
        struct sockaddr_in6 own = {0};
        socklen_t len = sizeof own;

        if (getsockname(x->sockets[i], (struct sockaddr *)&own, &len) == 0 &&
            ntohs(own.sin6_port) == port) {
            return x->sockets[i];
        }
    }
    return -1;
}

/* Runs between the connection and the request. The parameters are the
 * library's. NOLINTBEGIN(readability-non-const-parameter) */
static int check_receiver(void *arg, char *other, char *own, int other_port,
                          int own_port)
{
    struct exchange *x = arg;
    uid_t user = 0;
    int rv = await_user(find_socket(x, own_port), &user);

    (void)other, (void)own;
    if (rv == 0 ? node_key_may_go_to(&x->key, user)
                : rv == -EREMOTE && x->key.is_for_network) {
        return CURL_PREREQFUNC_OK;
    }
    if (rv == 0) {
        snprintf(x->key_error, sizeof x->key_error,
                 "the key was not sent, because user %u listens at %s, and the "
                 "node's user is %u. Find that program with: ss -ltnp sport = "
                 ":%d",
                 user, x->call->pane, x->key.user, other_port);
    } else {
        snprintf(x->key_error, sizeof x->key_error,
                 "the key was not sent, because the user that listens at %s is "
                 "unknown: %s. If you trust that address, set AUTH_KEY to the "
                 "key",
                 x->call->pane, err_str(rv));
    }
    return CURL_PREREQFUNC_ABORT;
} /* NOLINTEND(readability-non-const-parameter) */

/* ---- an exchange --------------------------------------------------------- */

bool exchange_init(struct exchange *x, const struct call *c, const char *path)
{
    CURL *curl = curl_easy_init();

    *x = (struct exchange){
        .call = c, .curl = curl, .result = CURLE_OUT_OF_MEMORY};
    buf_init(&x->body, ANSWER_BYTES_MAX);
    if (curl == NULL) {
        return false;
    }
    print_url(c, path, x->url, sizeof x->url);
    curl_easy_setopt(curl, CURLOPT_URL, x->url);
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
    curl_easy_setopt(curl, CURLOPT_SOCKOPTFUNCTION, on_socket);
    curl_easy_setopt(curl, CURLOPT_SOCKOPTDATA, x);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &x->body);
    return true;
}

void exchange_close(struct exchange *x)
{
    curl_easy_cleanup(x->curl);
    buf_close(&x->body);
}

json_t *exchange_parse_body(const struct exchange *x)
{
    return json_loadb((const char *)x->body.data, x->body.len, 0, NULL);
}

/* `key` may be NULL or empty. */
static void attempt(struct exchange *x, const char *key)
{
    bool has_key = key != NULL && key[0] != '\0';
    struct curl_slist *headers = NULL;
    char line[2048];

    if (has_key && auth_key_is_header(key)) {
        snprintf(line, sizeof line, "Authorization: %s", key);
        headers = curl_slist_append(NULL, line);
    } else if (has_key) {
        curl_easy_setopt(x->curl, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
        curl_easy_setopt(x->curl, CURLOPT_USERPWD, key);
    }
    curl_easy_setopt(x->curl, CURLOPT_HTTPHEADER, headers);
    x->body.len = 0;
    x->result = curl_easy_perform(x->curl);
    curl_easy_getinfo(x->curl, CURLINFO_RESPONSE_CODE, &x->status);
    curl_easy_setopt(x->curl, CURLOPT_HTTPHEADER, NULL);
    curl_easy_setopt(x->curl, CURLOPT_USERPWD, NULL);
    curl_slist_free_all(headers);
}

static bool find_key(struct exchange *x)
{
    json_t *refusal = exchange_parse_body(x);
    int rv = node_key_find(x->call, x->status, refusal, &x->key, x->key_error,
                           sizeof x->key_error);

    json_decref(refusal);
    return rv == 0;
}

void exchange_run(struct exchange *x)
{
    attempt(x, x->call->key);
    if (x->result == CURLE_OK && x->status / 100 == 4 && find_key(x)) {
        curl_easy_setopt(x->curl, CURLOPT_PREREQFUNCTION, check_receiver);
        curl_easy_setopt(x->curl, CURLOPT_PREREQDATA, x);
        attempt(x, x->key.text);
    }
}

int exchange_find_user(struct exchange *x, uid_t *out)
{
    curl_socket_t fd;

    curl_easy_setopt(x->curl, CURLOPT_CONNECT_ONLY, 1L);
    return curl_easy_perform(x->curl) == CURLE_OK &&
                   curl_easy_getinfo(x->curl, CURLINFO_ACTIVESOCKET, &fd) ==
                       CURLE_OK
               ? await_user(fd, out)
               : ERR_IO;
}

/* ---- messages ------------------------------------------------------------ */

static void complain(const struct exchange *x)
{
    json_t *document = exchange_parse_body(x);
    const char *why;
    const char *hint =
        x->status == 401 ? " (set it in the environment of this command)" : "";

    database_labels_apply(document);
    why = field_string(document, "error");
    if (why == NULL) {
        cli_fail(
            "%s answers with status %ld and an unknown body. Check that -pane "
            "names a node's control pane",
            x->call->pane, x->status);
    } else {
        cli_fail("%s%s", why, hint);
    }
    json_decref(document);
}

static void out_of_reach(const struct call *c, CURLcode rv)
{
    const char *unit = c->config != NULL && c->config->node.is_named
                           ? c->config->node.unit
                           : "marmot";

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

void exchange_explain(const struct exchange *x)
{
    if (x->call->quiet) {
        return;
    }
    if (x->key_error[0] != '\0') {
        cli_fail("%s", x->key_error);
    } else if (x->result != CURLE_OK) {
        out_of_reach(x->call, x->result);
    } else {
        complain(x);
    }
}
