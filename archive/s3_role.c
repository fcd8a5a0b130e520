/* A role is an AWS identity without permanent keys. One of three services
 * issues temporary keys for it:
 *
 *   web identity  STS exchanges a token from a file for keys.
 *   container     The agent of ECS or EKS returns keys for one GET request.
 *   instance      The EC2 metadata service returns a session token, then the
 *                 role's name, and then its keys.
 *
 * A session caches the keys. The next renewal is due after half of the keys'
 * remaining life, but after at least 1 s and at most 15 minutes. This also
 * holds after a failed renewal, as long as the keys are valid. The schedule
 * bridges an outage of the service, and suits a service that returns the same
 * keys until shortly before they expire. */
#include "archive/s3_role.h"

#include <ctype.h>
#include <curl/curl.h>
#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "archive/s3_sign.h"
#include "archive/s3_xml.h"
#include "archive/timestamp.h"
#include "base/buf.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/json_fields.h"

#define ANSWER_BYTES_MAX 65536u
#define TOKEN_BYTES 20480 /* STS accepts 20,000 characters. */
#define TIMEOUT_MS 10000L
/* A request that has valid keys, perhaps for a lease, must not wait long. */
#define EARLY_TIMEOUT_MS 2000L
#define RENEW_MS_MIN 1000
#define RENEW_MS_MAX 900000 /* This bounds the use of revoked keys. */
#define INSTANCE_ROLES "/latest/meta-data/iam/security-credentials/"

static const struct {
    const char *name, *advice;
} services[] = {
    [S3_ROLE_WEB_IDENTITY] = {"web identity",
                              "Check AWS_ROLE_ARN, the role's trust policy, "
                              "the token and AWS_ENDPOINT_URL_STS"},
    [S3_ROLE_CONTAINER] = {"container",
                           "Check the role of the task or pod, and the "
                           "AWS_CONTAINER_* variables"},
    [S3_ROLE_INSTANCE] = {"instance role",
                          "Check that the instance has a role, and for a "
                          "container a metadata hop limit of 2"}};

struct fetch {
    struct storage *storage;
    const struct s3_settings *settings;
    long timeout_ms;
    struct buf answer; /* It is terminated after a successful request. */
    bool retry;
    struct s3_keys keys;
    int64_t expires_ms;
};

/* The URL's path is omitted, because in a container it is a secret. */
static int fail(const struct fetch *f, const char *cause)
{
    const struct s3_role *role = &f->settings->role;
    const char *host = strstr(role->url, "://") + 3;

    return storage_fail(f->storage, ERR_IO,
                        "cannot get %s credentials from %.*s: %s. %s",
                        services[role->kind].name, (int)strcspn(host, "/?"),
                        host, cause, services[role->kind].advice);
}

/* Copies `text` without trailing white space, if it is one line and fits. */
static bool copy_line(const char *text, char *out, size_t size)
{
    size_t len = text != NULL ? strlen(text) : 0;

    while (len > 0 && isspace((unsigned char)text[len - 1])) {
        len--;
    }
    if (len == 0 || len >= size || strcspn(text, "\r\n") < len) {
        return false;
    }
    memmove(out, text, len);
    out[len] = '\0';
    return true;
}

/* The platform rotates the file, so every renewal reads it. */
static int read_token(const struct fetch *f, const char *variable,
                      const char *path, char token[TOKEN_BYTES])
{
    ssize_t len = file_read_text(path, token, TOKEN_BYTES);
    int error = len < 0 ? (int)-len : len == TOKEN_BYTES - 1 ? EFBIG : 0;

    if (error == 0 && copy_line(token, token, TOKEN_BYTES)) {
        return 0;
    }
    return storage_fail(
        f->storage, ERR_IO, "cannot read the token %s: %s. Check %s", path,
        error != 0 ? strerror(error) : "the file must have exactly one line",
        variable);
}

/* ---- HTTP ---------------------------------------------------------------- */

static size_t on_write(const char *bytes, size_t size, size_t count, void *arg)
{
    return buf_append(arg, bytes, size * count) == 0 ? size * count : 0;
}

static int on_progress(void *arg, curl_off_t to_receive, curl_off_t received,
                       curl_off_t to_send, curl_off_t sent)
{
    (void)to_receive, (void)received, (void)to_send, (void)sent;
    return storage_sleep(arg, 0) != 0;
}

static void set_options(struct fetch *f, CURL *curl, const char *path)
{
    const struct s3_settings *s = f->settings;
    char url[2 * S3_ADDRESS_BYTES];

    snprintf(url, sizeof url, "%s%s", s->role.url, path);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    /* A proxy would reach its own host's service, and would see the keys. */
    if (s->role.kind != S3_ROLE_WEB_IDENTITY && strncmp(url, "http:", 5) == 0) {
        curl_easy_setopt(curl, CURLOPT_PROXY, "");
    }
    if (s->ca_bundle[0] != '\0') {
        curl_easy_setopt(curl, CURLOPT_CAINFO, s->ca_bundle);
    }
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_write);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &f->answer);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, f->storage);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, f->timeout_ms);
}

static int judge(struct fetch *f, CURLcode result, long status)
{
    char code[S3_CODE_BYTES], cause[S3_CODE_BYTES + 64];

    if (result == CURLE_ABORTED_BY_CALLBACK) {
        return ERR_CLOSED;
    }
    if (buf_append(&f->answer, "", 1) != 0) {
        return fail(f, "the answer is too large");
    }
    if (result != CURLE_OK) {
        f->retry = result != CURLE_PEER_FAILED_VERIFICATION;
        return fail(f, curl_easy_strerror(result));
    }
    if (status == 200) {
        return 0;
    }
    s3_xml_error_code((const char *)f->answer.data, code);
    f->retry = status >= 500 || status == 429 ||
               strcmp(code, "Throttling") == 0 ||
               strcmp(code, "IDPCommunicationError") == 0;
    snprintf(cause, sizeof cause, "the server answered %ld%s%s", status,
             code[0] != '\0' ? " " : "", code);
    return fail(f, cause);
}

/* `body` may be NULL. libcurl omits a header that has no value. */
static int request(struct fetch *f, const char *method, const char *path,
                   const char *header, const char *body)
{
    CURL *curl = curl_easy_init();
    struct curl_slist *headers = curl_slist_append(NULL, header);
    CURLcode result = CURLE_OUT_OF_MEMORY;
    long status = 0;

    buf_reset(&f->answer);
    if (curl != NULL && headers != NULL) {
        set_options(f, curl, path);
        curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, method);
        curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
        if (body != NULL) {
            curl_easy_setopt(curl, CURLOPT_POSTFIELDS, body);
        }
        result = curl_easy_perform(curl);
        curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    }
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    return judge(f, result, status);
}

/* ---- the services -------------------------------------------------------- */

/* Reads a member of `json`, or without one an element of the XML answer. */
static bool get_field(const struct fetch *f, const json_t *json,
                      const char *name, char *out, size_t size)
{
    if (json != NULL) {
        return copy_line(field_string(json, name), out, size);
    }
    return s3_xml_text((const char *)f->answer.data, name, out, size) &&
           copy_line(out, out, size);
}

static int parse_keys(struct fetch *f, const char *token_name)
{
    json_t *json = json_loads((const char *)f->answer.data, 0, NULL);
    struct s3_keys *k = &f->keys;
    char expires[TIMESTAMP_BYTES];
    bool complete =
        get_field(f, json, "AccessKeyId", k->id, sizeof k->id) &&
        get_field(f, json, "SecretAccessKey", k->secret, sizeof k->secret) &&
        get_field(f, json, token_name, k->token, sizeof k->token) &&
        get_field(f, json, "Expiration", expires, sizeof expires) &&
        timestamp_parse(expires, 0, &f->expires_ms, NULL);

    json_decref(json);
    return complete ? 0 : fail(f, "the answer has no valid credentials");
}

static int fetch_for_web_identity(struct fetch *f)
{
    const struct s3_role *role = &f->settings->role;
    char token[TOKEN_BYTES];
    char
        form[3 * (sizeof token + sizeof role->arn + sizeof role->session_name) +
             128] = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
    int rv =
        read_token(f, "AWS_WEB_IDENTITY_TOKEN_FILE", role->token_file, token);

    if (rv != 0) {
        return rv;
    }
    s3_append_parameter(form, "RoleArn", role->arn);
    s3_append_parameter(form, "RoleSessionName", role->session_name);
    s3_append_parameter(form, "WebIdentityToken", token);
    rv = request(f, "POST", "/", "Accept: text/xml", form);
    return rv == 0 ? parse_keys(f, "SessionToken") : rv;
}

static int fetch_for_container(struct fetch *f)
{
    const struct s3_role *role = &f->settings->role;
    char header[TOKEN_BYTES + 16] = "Authorization: ";
    char *token = header + strlen(header);
    int rv = 0;

    if (role->authorization_file[0] != '\0') {
        rv = read_token(f, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
                        role->authorization_file, token);
    } else {
        snprintf(token, TOKEN_BYTES, "%s", role->authorization);
    }
    rv = rv == 0 ? request(f, "GET", "", header, NULL) : rv;
    return rv == 0 ? parse_keys(f, "Token") : rv;
}

static int append_answer(const struct fetch *f, char *out, size_t size)
{
    size_t len = strlen(out);

    return copy_line((const char *)f->answer.data, out + len, size - len)
               ? 0
               : fail(f, "the answer is empty or malformed");
}

/* This is version 2 of the instance metadata service. */
static int fetch_for_instance(struct fetch *f)
{
    char header[1024] = "X-aws-ec2-metadata-token: ",
         path[256] = INSTANCE_ROLES;
    int rv = request(f, "PUT", "/latest/api/token",
                     "X-aws-ec2-metadata-token-ttl-seconds: 60", "");

    rv = rv == 0 ? append_answer(f, header, sizeof header) : rv;
    rv = rv == 0 ? request(f, "GET", path, header, NULL) : rv;
    rv = rv == 0 ? append_answer(f, path, sizeof path) : rv;
    rv = rv == 0 ? request(f, "GET", path, header, NULL) : rv;
    return rv == 0 ? parse_keys(f, "Token") : rv;
}

/* ---- the session --------------------------------------------------------- */

static int fetch_keys(struct s3_session *session, struct storage *storage,
                      const struct s3_settings *settings, bool *retry)
{
    enum s3_role_kind kind = settings->role.kind;
    struct fetch f = {.storage = storage,
                      .settings = settings,
                      .timeout_ms = timestamp_now() < session->expires_ms
                                        ? EARLY_TIMEOUT_MS
                                        : TIMEOUT_MS};
    int rv;

    buf_init(&f.answer, ANSWER_BYTES_MAX);
    rv = kind == S3_ROLE_WEB_IDENTITY ? fetch_for_web_identity(&f)
         : kind == S3_ROLE_CONTAINER  ? fetch_for_container(&f)
                                      : fetch_for_instance(&f);
    buf_close(&f.answer);
    if (rv == 0) {
        session->keys = f.keys;
        session->expires_ms = f.expires_ms;
    }
    *retry = f.retry;
    return rv;
}

int s3_session_renew(struct s3_session *session, struct storage *storage,
                     const struct s3_settings *settings, bool *retry)
{
    int64_t now, wait_ms;
    bool is_temporary;
    int rv;

    if (memcmp(&session->role, &settings->role, sizeof session->role) != 0) {
        s3_session_reset(session);
        session->role = settings->role;
    }
    if (timestamp_now() < session->renew_ms) {
        return 0;
    }
    rv = fetch_keys(session, storage, settings, &is_temporary);
    now = timestamp_now();
    if (rv == ERR_CLOSED || (rv != 0 && now >= session->expires_ms)) {
        *retry = is_temporary;
        return rv;
    }
    /* New keys are used even if they seem expired: our clock may be ahead. */
    wait_ms = (session->expires_ms - now) / 2;
    wait_ms = wait_ms < RENEW_MS_MIN ? RENEW_MS_MIN : wait_ms;
    session->renew_ms = now + (wait_ms > RENEW_MS_MAX ? RENEW_MS_MAX : wait_ms);
    return 0;
}

void s3_session_reset(struct s3_session *session)
{
    explicit_bzero(session, sizeof *session);
}
