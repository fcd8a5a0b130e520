/* Sends one request with libcurl. The body is hashed once, and the settings are
 * read again, so that changed keys apply at once. Each attempt then renews the
 * role's keys if necessary, signs the request and sends it. An attempt fails if
 * no byte moves for 30 s, or for 10 minutes in a `slow` request.
 *
 * After a network error or a temporary error of the server, the request is
 * repeated with a pause that doubles each time, up to storage.attempts
 * attempts. A download resumes with a Range header, so the callback gets each
 * byte once, and any progress resets the count of failures. If the server
 * rejects a role's keys, they are replaced once.
 *
 * If OpenSSL offers MD5, every upload has a Content-MD5, even an empty one:
 * Object Lock requires a checksum, and some servers ignore the signed SHA-256.
 * Redirects are not followed, so requests go only to the configured
 * endpoint. */
#include "archive/s3_request.h"

#include <ctype.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "archive/s3_error.h"
#include "archive/s3_sign.h"
#include "archive/s3_xml.h"
#include "archive/timestamp.h"
#include "base/clock.h"
#include "base/err.h"

#define CONNECT_SECONDS 10L
#define SILENCE_MS 30000u
#define SLOW_SILENCE_MS 600000u
#define FIRST_PAUSE_US 100000u
/* Google Cloud Storage and R2 allow one write a second to a key, and answer a
 * second one with this status. */
#define TOO_MANY_REQUESTS 429
#define RATE_LIMIT_PAUSE_US 1000000u
#define RECEIVE_BYTES (256L << 10)
#define URL_BYTES 16384
#define SSE "x-amz-server-side-encryption"

struct transfer {
    struct s3 *s3;
    const struct s3_request *request;
    char sha256[65], md5[32];
    char checksum[48]; /* This SHA-256 replaces the MD5 in FIPS mode. */
    curl_off_t moved;  /* Bytes sent and received in this attempt. */
    uint64_t moved_ms; /* When `moved` last grew. */
    uint64_t sent;
    uint64_t delivered; /* The callback has these bytes, from all attempts. */
    uint64_t position;  /* The answer continues at this offset of the object. */
    int stopped;        /* The callback returned this. */
    bool retry;         /* The last failure may be temporary. */
    bool replaced_keys; /* The server has rejected a role's keys once. */
};

/* ---- the body ------------------------------------------------------------ */

static uint64_t body_bytes(const struct s3_request *r)
{
    return r->text != NULL ? strlen(r->text) : r->bytes;
}

static ssize_t read_body(const struct s3_request *r, uint64_t at, void *out,
                         size_t size)
{
    uint64_t left = body_bytes(r) - at;

    size = left < size ? (size_t)left : size;
    if (r->text != NULL) {
        memcpy(out, r->text + at, size);
        return (ssize_t)size;
    }
    return size == 0 ? 0 : pread(r->fd, out, size, (off_t)(r->offset + at));
}

static int digest_body(struct transfer *t)
{
    EVP_MD_CTX *sha = EVP_MD_CTX_new(), *md5 = EVP_MD_CTX_new();
    uint64_t bytes = body_bytes(t->request);
    uint8_t chunk[32768];
    bool ok = sha != NULL && md5 != NULL &&
              EVP_DigestInit_ex(sha, EVP_sha256(), NULL) == 1;
    /* OpenSSL has no MD5 in FIPS mode. */
    bool has_md5 = ok && EVP_DigestInit_ex(md5, EVP_md5(), NULL) == 1;

    for (uint64_t at = 0; ok && at < bytes;) {
        ssize_t n = read_body(t->request, at, chunk, sizeof chunk);
        ok = n > 0 && EVP_DigestUpdate(sha, chunk, (size_t)n) == 1 &&
             (!has_md5 || EVP_DigestUpdate(md5, chunk, (size_t)n) == 1);
        at += ok ? (uint64_t)n : 0;
    }
    ok = ok && EVP_DigestFinal_ex(sha, chunk, NULL) == 1;
    for (size_t i = 0; ok && i < 32; i++) {
        snprintf(t->sha256 + 2 * i, 3, "%02x", chunk[i]);
    }
    if (ok && !has_md5 && t->request->query == NULL) {
        EVP_EncodeBlock((unsigned char *)t->checksum, chunk, 32);
    }
    if (ok && has_md5 && EVP_DigestFinal_ex(md5, chunk, NULL) == 1) {
        EVP_EncodeBlock((unsigned char *)t->md5, chunk, 16);
    }
    EVP_MD_CTX_free(sha);
    EVP_MD_CTX_free(md5);
    return ok ? 0
              : storage_fail(&t->s3->storage, ERR_IO,
                             "cannot read the local data for %s",
                             t->request->key);
}

/* ---- libcurl's callbacks ------------------------------------------------- */

static size_t on_read(char *out, size_t size, size_t count, void *arg)
{
    struct transfer *t = arg;
    ssize_t n = read_body(t->request, t->sent, out, size * count);

    t->sent += n > 0 ? (uint64_t)n : 0;
    return n < 0 ? CURL_READFUNC_ABORT : (size_t)n;
}

/* libcurl rewinds the body if a reused connection turns out to be closed. */
static int on_seek(void *arg, curl_off_t offset, int origin)
{
    struct transfer *t = arg;

    t->sent = (uint64_t)offset;
    return origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_CANTSEEK;
}

static long status_of(const struct s3 *s)
{
    long status = 0;

    curl_easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

/* A server may ignore Range, so this trims the answer at both ends. */
static size_t on_write(const char *bytes, size_t size, size_t count, void *arg)
{
    struct transfer *t = arg;
    const struct s3_request *r = t->request;
    long status = status_of(t->s3);
    size_t len = size * count;
    uint64_t begin, end;

    if (r->cb == NULL || status / 100 != 2) {
        return buf_append(&t->s3->answer, bytes, len) == 0 ? len : 0;
    }
    begin = t->position;
    if (begin > t->delivered) {
        return 0;
    }
    t->position = begin + len;
    end = r->limit != 0 && r->limit < t->position ? r->limit : t->position;
    if (end > t->delivered) {
        t->stopped =
            r->cb(r->arg, (const uint8_t *)bytes + (t->delivered - begin),
                  (size_t)(end - t->delivered));
        t->delivered = end;
    }
    return t->stopped == 0 && end == t->position ? len : 0;
}

static size_t on_header(const char *line, size_t size, size_t count, void *arg)
{
    static const char range[] = "content-range: bytes ";
    struct transfer *t = arg;
    struct s3 *s = t->s3;
    size_t len = size * count, begin = 5, end = len;

    /* Some servers answer a range with status 200, so only this header
     * identifies a partial answer. */
    if (len >= sizeof range &&
        strncasecmp(line, range, sizeof range - 1) == 0) {
        t->position = 0;
        for (size_t i = sizeof range - 1;
             i < len && isdigit((unsigned char)line[i]); i++) {
            t->position = t->position * 10 + (uint64_t)(line[i] - '0');
        }
    }
    if (len > begin && strncasecmp(line, "etag:", begin) == 0) {
        while (begin < end && isspace((unsigned char)line[begin])) {
            begin++;
        }
        while (end > begin && isspace((unsigned char)line[end - 1])) {
            end--;
        }
        snprintf(s->etag, sizeof s->etag, "%.*s", (int)(end - begin),
                 line + begin);
    }
    return len;
}

static bool is_silent(const struct transfer *t)
{
    return clock_ms() - t->moved_ms >
           (t->request->slow ? SLOW_SILENCE_MS : SILENCE_MS);
}

static int on_progress(void *arg, curl_off_t to_receive, curl_off_t received,
                       curl_off_t to_send, curl_off_t sent)
{
    struct transfer *t = arg;

    (void)to_receive, (void)to_send;
    if (received + sent != t->moved) {
        t->moved = received + sent;
        t->moved_ms = clock_ms();
    }
    return storage_sleep(&t->s3->storage, 0) != 0 || is_silent(t);
}

/* ---- one attempt --------------------------------------------------------- */

static bool add_header(struct curl_slist **list, const char *name,
                       const char *value)
{
    char line[sizeof(struct s3_keys)];
    struct curl_slist *longer;

    if (value[0] == '\0') {
        return true;
    }
    snprintf(line, sizeof line, "%s: %s", name, value);
    longer = curl_slist_append(*list, line);
    *list = longer != NULL ? longer : *list;
    return longer != NULL;
}

/* `url` has no query. */
static bool add_signed_headers(const struct transfer *t, const char *url,
                               struct curl_slist **list)
{
    const struct s3_request *r = t->request;
    const char *authority = strstr(url, "://") + 3;
    size_t host_len = strcspn(authority, "/");
    char host[S3_ADDRESS_BYTES], date[32], when[TIMESTAMP_BYTES];
    char authorization[S3_AUTHORIZATION_BYTES];
    bool has_body = strcmp(r->method, "PUT") == 0 || r->text != NULL, ok;
    const struct s3_encryption *e = &t->s3->settings.encryption;
    bool sends_key = e->customer_key[0] != '\0' && !r->on_bucket &&
                     strcmp(r->method, "DELETE") != 0;
    const struct s3_header headers[] = {
        {"content-md5", has_body ? t->md5 : ""},
        {"host", host},
        {"if-none-match", r->create_only ? "*" : ""},
        {"x-amz-checksum-sha256", has_body ? t->checksum : ""},
        {"x-amz-content-sha256", t->sha256},
        {"x-amz-date", date},
        {"x-amz-meta-litestream-timestamp",
         r->time_ms != 0 ? timestamp_utc(r->time_ms, when) : ""},
        {"x-amz-security-token", t->s3->settings.keys.token},
        {SSE, r->begins_object ? e->algorithm : ""},
        {SSE "-aws-kms-key-id", r->begins_object ? e->kms_key_id : ""},
        {SSE "-customer-algorithm", sends_key ? "AES256" : ""},
        {SSE "-customer-key", sends_key ? e->customer_key : ""},
        {SSE "-customer-key-md5", sends_key ? e->customer_key_md5 : ""}};
    const struct s3_message message = {
        .method = r->method,
        .path = authority[host_len] != '\0' ? authority + host_len : "/",
        .query = r->query != NULL ? r->query : "",
        .date = date,
        .sha256 = t->sha256,
        .headers = headers,
        .n_headers = sizeof headers / sizeof *headers};
    time_t now = (time_t)(timestamp_now() / 1000);
    struct tm utc;

    snprintf(host, sizeof host, "%.*s", (int)host_len, authority);
    strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    ok = s3_sign(&t->s3->settings, &message, authorization);
    for (size_t i = 0; ok && i < message.n_headers; i++) {
        ok = add_header(list, headers[i].name, headers[i].value);
    }
    return ok && add_header(list, "Authorization", authorization);
}

static bool add_range(const struct transfer *t, struct curl_slist **list)
{
    const struct s3_request *r = t->request;
    char range[64] = "";

    if (r->limit != 0) {
        snprintf(range, sizeof range, "bytes=%" PRIu64 "-%" PRIu64,
                 t->delivered, r->limit - 1);
    } else if (t->delivered != 0) {
        snprintf(range, sizeof range, "bytes=%" PRIu64 "-", t->delivered);
    }
    return add_header(list, "Range", range);
}

static bool set_target(const struct transfer *t, struct curl_slist **headers)
{
    const struct s3 *s = t->s3;
    const struct s3_request *r = t->request;
    char url[URL_BYTES];
    size_t len;

    s3_settings_address(&s->settings, s->bucket, url);
    if (!r->on_bucket) {
        s3_append_encoded(url, "/", true);
        s3_append_encoded(url, s->prefix, true);
        s3_append_encoded(url, r->key, true);
    }
    if (!add_signed_headers(t, url, headers) || !add_range(t, headers)) {
        return false;
    }
    len = strlen(url);
    if (r->query != NULL) {
        snprintf(url + len, sizeof url - len, "?%s", r->query);
    }
    curl_easy_setopt(s->curl, CURLOPT_URL, url);
    curl_easy_setopt(s->curl, CURLOPT_PROTOCOLS_STR, "http,https");
    if (s->settings.ca_bundle[0] != '\0') {
        curl_easy_setopt(s->curl, CURLOPT_CAINFO, s->settings.ca_bundle);
    }
    return true;
}

static void set_transfer(struct transfer *t)
{
    const struct s3_request *r = t->request;
    CURL *curl = t->s3->curl;

    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, r->method);
    if (r->method[0] == 'P') { /* PUT or POST */
        curl_easy_setopt(curl, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(curl, CURLOPT_INFILESIZE_LARGE,
                         (curl_off_t)body_bytes(r));
        curl_easy_setopt(curl, CURLOPT_READFUNCTION, on_read);
        curl_easy_setopt(curl, CURLOPT_READDATA, t);
        curl_easy_setopt(curl, CURLOPT_SEEKFUNCTION, on_seek);
        curl_easy_setopt(curl, CURLOPT_SEEKDATA, t);
    }
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_write);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, t);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, t);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, t);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, RECEIVE_BYTES);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, CONNECT_SECONDS);
}

/* The completion of a multipart upload can be an error with status 200. */
static int judge_answer(struct transfer *t)
{
    struct s3 *s = t->s3;
    const struct s3_request *r = t->request;
    const char *answer = (const char *)s->answer.data;
    long status = status_of(s);
    char code[S3_CODE_BYTES];
    int rv;

    if (status / 100 == 2 && strstr(answer, "<Error>") == NULL) {
        return 0;
    }
    if (status == 416 && r->cb != NULL) {
        return 0; /* The object ends before the range. */
    }
    s3_xml_error_code(answer, code);
    rv = s3_error_result(r, status, code);
    t->retry = rv == ERR_IO && s3_error_is_temporary(status, code);
    if (s->settings.role.kind != S3_ROLE_NONE && !t->replaced_keys &&
        s3_error_needs_new_keys(code)) {
        s3_session_reset(&s->session);
        t->retry = t->replaced_keys = true;
    }
    return storage_fail(
        &s->storage, rv, "cannot %s %s/%s: the server answered %ld%s%s%s",
        r->verb, s->storage.url, r->key, status, code[0] != '\0' ? " " : "",
        code, s3_error_advice(&s->settings, status, code));
}

static int judge(struct transfer *t, CURLcode code)
{
    struct s3 *s = t->s3;
    const struct s3_request *r = t->request;
    bool untrusted = code == CURLE_PEER_FAILED_VERIFICATION ||
                     code == CURLE_SSL_CACERT_BADFILE;
    char address[S3_ADDRESS_BYTES];

    if (t->stopped != 0 || (r->limit != 0 && t->delivered == r->limit)) {
        return t->stopped;
    }
    if (code == CURLE_ABORTED_BY_CALLBACK &&
        storage_sleep(&s->storage, 0) != 0) {
        return ERR_CLOSED;
    }
    if (code == CURLE_OK && buf_append(&s->answer, "", 1) == 0) {
        return judge_answer(t);
    }
    code = is_silent(t) ? CURLE_OPERATION_TIMEDOUT : code;
    t->retry = !untrusted;
    s3_settings_address(&s->settings, s->bucket, address);
    return storage_fail(
        &s->storage, ERR_IO, "cannot %s %s/%s at %s: %s. %s", r->verb,
        s->storage.url, r->key, address,
        code == CURLE_OK ? err_str(s->answer.err) : curl_easy_strerror(code),
        untrusted ? "For a private certificate authority, set AWS_CA_BUNDLE"
                  : "Check the network and AWS_ENDPOINT_URL");
}

static int attempt(struct transfer *t)
{
    struct s3 *s = t->s3;
    struct curl_slist *headers = NULL;
    CURLcode code = CURLE_OUT_OF_MEMORY;

    if (s->settings.role.kind != S3_ROLE_NONE) {
        int rv =
            s3_session_renew(&s->session, &s->storage, &s->settings, &t->retry);
        if (rv != 0) {
            return rv;
        }
        s->settings.keys = s->session.keys;
    }
    t->sent = t->position = 0;
    t->moved = 0;
    t->moved_ms = clock_ms();
    s->etag[0] = '\0';
    buf_reset(&s->answer);
    curl_easy_reset(s->curl);
    set_transfer(t);
    if (set_target(t, &headers)) {
        curl_easy_setopt(s->curl, CURLOPT_HTTPHEADER, headers);
        code = curl_easy_perform(s->curl);
    }
    curl_slist_free_all(headers);
    return judge(t, code);
}

static uint64_t pause_us(const struct s3 *s, unsigned failures)
{
    uint64_t us = (uint64_t)FIRST_PAUSE_US << failures;

    return status_of(s) == TOO_MANY_REQUESTS ? MAX(us, RATE_LIMIT_PAUSE_US)
                                             : us;
}

int s3_send(struct s3 *s, const struct s3_request *request)
{
    struct storage *storage = &s->storage;
    struct transfer t = {.s3 = s, .request = request};
    int rv = digest_body(&t);

    /* The file is small, so it is simply read again for each request. */
    if (rv == 0 && s3_settings_load(s->keys_file, &s->settings, storage->why,
                                    sizeof storage->why) != 0) {
        rv = ERR_IO;
    }
    for (unsigned failures = 0; rv == 0;) {
        uint64_t before = t.delivered;
        t.retry = false;
        rv = request->paced ? storage_pace(storage) : 0;
        rv = rv == 0 ? attempt(&t) : rv;
        failures = t.delivered > before ? 0 : failures + 1;
        if (rv == 0 || !t.retry || failures >= storage->attempts) {
            break;
        }
        rv = storage_sleep(storage, pause_us(s, failures));
    }
    return rv;
}
