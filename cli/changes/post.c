/* marmot post URL: sends change events from standard input to a web server, and
 * prints the txid up to which the server has accepted them. Nodes run it for
 * -publish.
 *
 * Each batch of events (changes/sinks/feed.h) is sent by POST as lines of JSON,
 * with an HMAC of the body if MARMOT_HOOK_KEY is set. The answer decides what
 * follows:
 *
 * - Any 2xx status accepts the events.
 * - After status 413, the limit for a body becomes half the refused size, and
 *   bodies end between transactions where possible. If a single event is
 *   refused without Retry-After, a gap is sent in its place.
 * - After any other failure, the request is repeated until the node has gone.
 *   The pause grows to 60 s, or follows Retry-After.
 *
 * A gap tells the receiver that it has missed events. A strict receiver gets it
 * as a request with the header X-Marmot-Gap and an empty body. */
#include <arpa/inet.h>
#include <curl/curl.h>
#include <inttypes.h>
#include <openssl/hmac.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/version.h"
#include "changes/rows/line.h"
#include "changes/sinks/feed.h"
#include "changes/sinks/streams.h"
#include "changes/sinks/url.h"
#include "cli/changes/changes.h"

#define DELAY_MAX_S 60u
#define CONNECT_S 10L
#define RETRY_AFTER_MAX_S 3600
#define GAP_BYTES_MAX (1u << 20)
#define STATUS_TOO_LARGE 413

struct post {
    struct feed feed;
    const char *db; /* It is NULL unless this is a node's sender. */
    CURL *curl;
    const char *key;  /* signs the bodies; may be NULL */
    bool strict;      /* gaps go into a header, not into the body */
    size_t body_max;  /* bytes; shrinks when the server answers 413 */
    unsigned retry_s; /* Retry-After of the last response, or 0 */
    char shown[300];  /* the URL without secrets */
};

/* The latest Retry-After of any thread ends at this time. */
static _Atomic uint64_t retry_at_us;

enum result { ACCEPTED, TOO_LARGE, FAILED };

/* ---- one request --------------------------------------------------------- */

static size_t on_answer(char *data, size_t size, size_t n, void *to)
{
    (void)data;
    (void)to;
    return size * n;
}

static struct curl_slist *sign(const struct post *p, const void *body,
                               size_t len)
{
    uint8_t hash[EVP_MAX_MD_SIZE];
    char line[40 + 2 * EVP_MAX_MD_SIZE] = "X-Marmot-Signature: sha256=";
    struct curl_slist *headers =
        curl_slist_append(NULL, "Content-Type: application/x-ndjson");
    unsigned n = 0;

    if (p->key != NULL) {
        HMAC(EVP_sha256(), p->key, (int)strlen(p->key), body, len, hash, &n);
        for (unsigned i = 0; i < n; i++) {
            snprintf(line + strlen(line), 3, "%02x", hash[i]);
        }
        headers = curl_slist_append(headers, line);
    }
    return headers;
}

/* `header` is an additional request header, or NULL. */
static enum result request(struct post *p, const void *body, size_t len,
                           const char *header)
{
    struct curl_slist *headers = sign(p, body, len);
    curl_off_t retry_s = 0;
    char text[60];
    const char *why = text;
    long status = 0;
    CURLcode rv;

    if (header != NULL) {
        headers = curl_slist_append(headers, header);
    }
    if (p->db != NULL) {
        char name[DB_NAME_MAX + 32];
        snprintf(name, sizeof name, "X-Marmot-Database: %s", p->db);
        headers = curl_slist_append(headers, name);
    }
    curl_easy_setopt(p->curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(p->curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)len);
    curl_easy_setopt(p->curl, CURLOPT_POSTFIELDS, body);
    rv = curl_easy_perform(p->curl);
    curl_easy_getinfo(p->curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(p->curl, CURLINFO_RETRY_AFTER, &retry_s);
    curl_slist_free_all(headers);
    if (rv == CURLE_OK && status / 100 == 2) {
        return ACCEPTED;
    }
    retry_s = retry_s < RETRY_AFTER_MAX_S ? retry_s : RETRY_AFTER_MAX_S;
    p->retry_s = retry_s > 0 ? (unsigned)retry_s : 0;
    if (p->retry_s > 0) {
        retry_at_us = clock_us() + p->retry_s * 1000000ull;
    }
    snprintf(text, sizeof text, "answers with status %ld", status);
    if (rv != CURLE_OK && status != STATUS_TOO_LARGE) {
        why = curl_easy_strerror(rv);
    }
    feed_why(&p->feed, why);
    cli_fail("%s: %s", p->shown, why);
    return status == STATUS_TOO_LARGE ? TOO_LARGE : FAILED;
}

/* ---- gaps ---------------------------------------------------------------- */

/* A strict receiver learns of a gap from a request with an empty body. `range`
 * is SINCE-TXID. */
static enum result request_gap(struct post *p, const char *range)
{
    char header[160];

    snprintf(header, sizeof header, "X-Marmot-Gap: %s", range);
    return request(p, "", 0, header);
}

/* Reports a gap in place of a single event that is too large for the server,
 * so that one row cannot stop the stream permanently. */
static enum result replace_by_gap(struct post *p, const char *line, size_t len)
{
    enum result result = FAILED;
    struct rows_place place;
    struct buf gap;
    char text[120];

    if (rows_json_place(line, len - 1, &place) != 0) {
        return FAILED;
    }
    buf_init(&gap, GAP_BYTES_MAX);
    if (p->strict) {
        snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, place.txid - 1,
                 place.txid);
        result = request_gap(p, text);
    } else {
        snprintf(text, sizeof text,
                 "this event has %zu bytes, and the web server refused it "
                 "with status 413",
                 len);
        if (feed_gap_instead(line, len, text, &gap) == 0) {
            result = request(p, gap.data, gap.len, NULL);
        }
    }
    buf_close(&gap);
    if (result == ACCEPTED) {
        cli_fail(
            "%s: sent a gap in place of an event of %zu bytes in "
            "transaction %" PRIu64 ". Raise the server's body size limit",
            p->shown, len, place.txid);
    }
    return result;
}

/* Forwards the gap that the node announced when it started this program, and
 * acknowledges it. Returns the exit status, or 0 to continue. */
static int forward_gap(struct post *p, const char *range)
{
    unsigned delay_s = 0;
    char since[24];

    while (request_gap(p, range) != ACCEPTED) {
        if (feed_pause(&p->feed, &delay_s, p->retry_s, DELAY_MAX_S)) {
            return 1;
        }
    }
    snprintf(since, sizeof since, "%.*s", (int)strcspn(range, "-"), range);
    return !feed_print(&p->feed, since);
}

/* ---- batches ------------------------------------------------------------- */

static size_t first_line(const char *lines, size_t len)
{
    const char *end = memchr(lines, '\n', len);

    return end == NULL ? len : (size_t)(end - lines) + 1;
}

/* Returns the length of the next body: at least one event, and whole
 * transactions if any fits. */
static size_t next_body(const struct post *p, const char *lines, size_t len)
{
    size_t at = 0, whole = 0;

    if (len <= p->body_max) {
        return len;
    }
    while (at < len) {
        size_t n = first_line(lines + at, len - at);
        struct rows_place place;
        if (at > 0 && at + n > p->body_max) {
            break;
        }
        if (rows_json_place(lines + at, n - 1, &place) == 0 &&
            place.row + 1 == place.rows) {
            whole = at + n;
        }
        at += n;
    }
    return whole > 0 ? whole : at;
}

/* Returns 0 once all events are accepted, or 1 if the node has gone. */
static int send_lines(void *data, const char *lines, size_t len, uint64_t txid)
{
    struct post *p = data;
    unsigned delay_s = 0;

    (void)txid;
    while (len > 0) {
        size_t n = next_body(p, lines, len);
        enum result result = request(p, lines, n, NULL);
        if (result == TOO_LARGE && n > first_line(lines, n)) {
            p->body_max = n / 2;
            continue;
        }
        /* With Retry-After, 413 is a temporary condition (RFC 9110). */
        if (result == TOO_LARGE && p->retry_s == 0) {
            result = replace_by_gap(p, lines, n);
        }
        if (result == ACCEPTED) {
            lines += n;
            len -= n;
            delay_s = 0;
        } else if (feed_pause(&p->feed, &delay_s, p->retry_s, DELAY_MAX_S)) {
            return 1;
        }
    }
    return 0;
}

/* ---- setup --------------------------------------------------------------- */

static bool is_loopback_host(const char *host)
{
    const char *dot = strrchr(host, '.');
    struct in_addr address;

    return strcasecmp(dot == NULL ? host : dot + 1, "localhost") == 0 ||
           strcmp(host, "[::1]") == 0 ||
           (inet_pton(AF_INET, host, &address) == 1 &&
            ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET);
}

static bool is_loopback(const char *url)
{
    CURLU *parts = curl_url();
    char *host = NULL;
    bool loopback =
        parts != NULL &&
        curl_url_set(parts, CURLUPART_URL, url, CURLU_GUESS_SCHEME) ==
            CURLUE_OK &&
        curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
        is_loopback_host(host);

    curl_free(host);
    curl_url_cleanup(parts);
    return loopback;
}

static void configure(CURL *curl, const char *url, unsigned timeout_s)
{
    const char *file = feed_setting("SSL_CERT_FILE"),
               *dir = feed_setting("SSL_CERT_DIR");
    char agent[VERSION_MAX + 8];

    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)timeout_s);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_answer);
    snprintf(agent, sizeof agent, "marmot/%s", version_text);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, agent);
    if (file != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, file);
    }
    if (dir != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAPATH, dir);
    }
    if (is_loopback(url)) {
        curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    }
}

static bool post_init(struct post *p, const char *url, const char *tables,
                      unsigned timeout_s)
{
    *p =
        (struct post){.feed = {.data = p, .tables = tables, .send = send_lines},
                      .curl = curl_easy_init(),
                      .key = feed_setting("MARMOT_HOOK_KEY"),
                      .strict = url_is_strict(url),
                      .body_max = SIZE_MAX};
    url_show(url, p->shown, sizeof p->shown);
    if (p->curl != NULL) {
        configure(p->curl, url_target(url), timeout_s);
    }
    return p->curl != NULL;
}

static int deliver(struct post *p, const char *gap)
{
    int rv = p->strict && gap != NULL ? forward_gap(p, gap) : 0;

    return rv != 0 ? rv : feed_run(&p->feed);
}

/* A stream that begins during a Retry-After waits for its end. */
static void run_stream(void *data, unsigned worker,
                       const struct stream_header *header, int fd)
{
    struct post *p = (struct post *)data + worker;
    uint64_t now = clock_us(), until = retry_at_us;
    unsigned delay_s = 0;

    p->db = header->db;
    p->feed.socket = fd;
    if (until <= now ||
        !feed_pause(&p->feed, &delay_s,
                    (unsigned)((until - now) / 1000000u) + 1, 1)) {
        (void)deliver(p, header->gap[0] != '\0' ? header->gap : NULL);
    }
}

int post_command(const struct call *c)
{
    bool shared = feed_setting(STREAMS_VARIABLE) != NULL, ready = true;
    unsigned count = shared ? STREAMS_MAX : 1;
    struct post posts[STREAMS_MAX];
    const char *url;
    char *tables;
    int rv;

    url = url_of_program(c->argv[0]);
    tables = url_tables(url);
    for (unsigned i = 0; i < count; i++) {
        ready = post_init(&posts[i], url, tables, c->timeout_s) && ready;
    }
    if (ready && shared) {
        streams_serve(run_stream, posts);
    }
    rv = ready ? deliver(&posts[0], feed_setting("MARMOT_GAP"))
               : cli_fail("out of memory");
    for (unsigned i = 0; i < count; i++) {
        curl_easy_cleanup(posts[i].curl);
    }
    free(tables);
    return rv;
}
