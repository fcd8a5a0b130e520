/* One table maps each AWS_* variable to its field. A source of credentials is
 * either a pair of keys or a role (archive/s3_role.h). Loading has these steps:
 *
 * 1. Parse the keys file, if there is one.
 * 2. Apply the environment over the defaults. If the file selects a source,
 *    skip the environment's credentials, so that two identities never mix.
 * 3. Apply the file's values.
 * 4. Validate the result, and choose the first source that is set: keys, a web
 *    identity, a container's role, or the instance's role. If that source is
 *    incomplete, fail instead of trying the next one. */
#include "archive/s3_settings.h"

#include <arpa/inet.h>
#include <errno.h>
#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/file_io.h"
#include "base/json_fields.h"
#include "base/match.h"
#include "base/text.h"

#define FILE_BYTES_MAX 16384
#define TASK_ADDRESS "169.254.170.2"
#define POD_ADDRESS "169.254.170.23"
#define POD_ADDRESS_V6 "[fd00:ec2::23]"
#define INSTANCE_URL "http://169.254.169.254"
#define URL_FORM " must have the form https://HOST[:PORT] or http://HOST[:PORT]"
#define CUSTOMER_KEY_BYTES 32
#define FIELD(name) \
    offsetof(struct input, name), sizeof((struct input *)0)->name

/* The settings, and the variables from which the role's kind and URL follow. */
struct input {
    struct s3_settings s;
    char common_url[S3_ENDPOINT_BYTES], sts_url[S3_ENDPOINT_BYTES];
    char container_path[S3_ENDPOINT_BYTES], container_url[S3_ENDPOINT_BYTES];
    char instance_role[16], instance_disabled[16];
    char instance_url[S3_ENDPOINT_BYTES];
};

enum purpose {
    SOURCE,     /* The variable selects a source of credentials. */
    CREDENTIAL, /* It belongs to such a source. */
    OTHER
};

/* If two variables set one field, the later row takes precedence. */
static const struct variable {
    const char *name;
    const char *alias; /* JSON or a profile uses this name. It may be NULL. */
    size_t offset, size;
    enum purpose purpose;
} variables[] = {
    {"AWS_ACCESS_KEY_ID", "AccessKeyId", FIELD(s.keys.id), SOURCE},
    {"AWS_SECRET_ACCESS_KEY", "SecretAccessKey", FIELD(s.keys.secret), SOURCE},
    {"AWS_SESSION_TOKEN", "SessionToken", FIELD(s.keys.token), CREDENTIAL},
    {"AWS_WEB_IDENTITY_TOKEN_FILE", NULL, FIELD(s.role.token_file), SOURCE},
    {"AWS_ROLE_ARN", NULL, FIELD(s.role.arn), CREDENTIAL},
    {"AWS_ROLE_SESSION_NAME", NULL, FIELD(s.role.session_name), CREDENTIAL},
    {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", NULL, FIELD(container_path),
     SOURCE},
    {"AWS_CONTAINER_CREDENTIALS_FULL_URI", NULL, FIELD(container_url), SOURCE},
    {"AWS_CONTAINER_AUTHORIZATION_TOKEN", NULL, FIELD(s.role.authorization),
     CREDENTIAL},
    {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL,
     FIELD(s.role.authorization_file), CREDENTIAL},
    {"AWS_INSTANCE_ROLE", NULL, FIELD(instance_role), SOURCE},
    {"AWS_EC2_METADATA_DISABLED", NULL, FIELD(instance_disabled), OTHER},
    {"AWS_EC2_METADATA_SERVICE_ENDPOINT", NULL, FIELD(instance_url), OTHER},
    {"AWS_DEFAULT_REGION", "region", FIELD(s.region), OTHER},
    {"AWS_REGION", NULL, FIELD(s.region), OTHER},
    {"AWS_ENDPOINT_URL", "endpoint_url", FIELD(common_url), OTHER},
    {"AWS_ENDPOINT_URL", "endpoint_url", FIELD(s.endpoint), OTHER},
    {"AWS_ENDPOINT_URL_S3", NULL, FIELD(s.endpoint), OTHER},
    {"AWS_ENDPOINT_URL_STS", NULL, FIELD(sts_url), OTHER},
    {"AWS_S3_ADDRESSING_STYLE", "addressing_style", FIELD(s.addressing), OTHER},
    {"AWS_S3_SSE", NULL, FIELD(s.encryption.algorithm), OTHER},
    {"AWS_S3_SSE_KMS_KEY_ID", NULL, FIELD(s.encryption.kms_key_id), OTHER},
    {"AWS_S3_SSE_CUSTOMER_KEY", NULL, FIELD(s.encryption.customer_key), OTHER},
    {"AWS_CA_BUNDLE", "ca_bundle", FIELD(s.ca_bundle), OTHER}};

#define JSON_VARIABLES 3 /* Exported JSON sets only the first rows. */
#define VARIABLES (sizeof variables / sizeof variables[0])

static int set(struct input *in, const struct variable *v, const char *value,
               char *why, size_t size)
{
    if (value == NULL || value[0] == '\0') {
        return 0;
    }
    if (strlen(value) >= v->size || strpbrk(value, "\r\n") != NULL) {
        snprintf(why, size, "%s is too long or contains a line break", v->name);
        return -EINVAL;
    }
    snprintf((char *)in + v->offset, v->size, "%s", value);
    return 0;
}

/* Accepts what a shell or systemd's EnvironmentFile= would. */
static bool parse_line(char *line, const char *values[VARIABLES])
{
    char *value = strchr(line, '=');
    bool known = false;
    size_t len;

    if (value == NULL) {
        return false;
    }
    *value++ = '\0';
    line += starts_with(line, "export ") ? 7 : 0;
    line[strcspn(line, " \t")] = '\0';
    value += strspn(value, " \t");
    len = strlen(value);
    if (len >= 2 && strchr("\"'", value[0]) && value[len - 1] == value[0]) {
        value[len - 1] = '\0';
        value++;
    }
    for (size_t i = 0; i < VARIABLES; i++) {
        if (strcasecmp(line, variables[i].name) == 0 ||
            (variables[i].alias != NULL &&
             strcmp(line, variables[i].alias) == 0)) {
            values[i] = value;
            known = true;
        }
    }
    return known || strcmp(line, "AWS_CREDENTIAL_EXPIRATION") == 0 ||
           strcmp(line, "AWS_ACCOUNT_ID") == 0;
}

static bool is_wanted_profile(const char *heading)
{
    const char *wanted = getenv("AWS_PROFILE");

    wanted = wanted != NULL && wanted[0] != '\0' ? wanted : "default";
    heading += starts_with(heading, "[profile ") ? 9 : 1;
    return starts_with(heading, wanted) && heading[strlen(wanted)] == ']';
}

/* A profile may have any settings for other programs. */
static bool parse_lines(struct text *text, const char *values[VARIABLES])
{
    bool in_profile = false, wanted = true;
    char *line;

    while ((line = text_next(text)) != NULL) {
        if (line[0] == '[') {
            in_profile = true;
            wanted = is_wanted_profile(line);
        } else if (wanted && line[0] != ';' && !parse_line(line, values) &&
                   !in_profile) {
            return false;
        }
    }
    return true;
}

/* Reads the output of `aws configure export-credentials` or `aws sts`. The
 * values replace the text in `bytes`, which is longer than they are. */
static bool parse_json(char *bytes, const char *values[VARIABLES])
{
    json_t *top = json_loads(bytes, 0, NULL);
    const json_t *nested = json_object_get(top, "Credentials");

    for (size_t i = 0; i < JSON_VARIABLES; i++) {
        const char *value =
            field_string(nested != NULL ? nested : top, variables[i].alias);
        if (value != NULL) {
            values[i] = memcpy(bytes, value, strlen(value) + 1);
            bytes += strlen(value) + 1;
        }
    }
    json_decref(top);
    return values[0] != NULL;
}

static int read_file(const char *file, char bytes[FILE_BYTES_MAX + 1],
                     const char *values[VARIABLES], char *why, size_t size)
{
    ssize_t len = file_read_text(file, bytes, FILE_BYTES_MAX + 1);
    struct text text = {0};
    bool valid;

    if (len < 0 || len == FILE_BYTES_MAX) {
        snprintf(why, size, "cannot read the keys file %s: %s", file,
                 strerror(len < 0 ? (int)-len : EFBIG));
        return -EINVAL;
    }
    if (bytes[0] == '{') {
        snprintf(why, size, "%s is not JSON with an AccessKeyId", file);
        return parse_json(bytes, values) ? 0 : -EINVAL;
    }
    valid =
        text_open(&text, bytes, (size_t)len) == 0 && parse_lines(&text, values);
    if (!valid) {
        snprintf(
            why, size,
            "%s, line %u: expected NAME=VALUE, where NAME is an S3 setting "
            "such as AWS_ACCESS_KEY_ID. BUCKETS.md in the manual lists them",
            file, text.number);
    }
    return valid ? 0 : -EINVAL;
}

/* ---- checks: each returns NULL or a message -------------------------------
 */

static bool is_http_url(const char *url)
{
    return (starts_with(url, "https://") || starts_with(url, "http://")) &&
           strpbrk(url, "@# ") == NULL;
}

/* Removes trailing slashes, and returns whether the endpoint is valid. */
static bool trim_endpoint(char *url)
{
    for (size_t len = strlen(url); len > 0 && url[len - 1] == '/';) {
        url[--len] = '\0';
    }
    return is_http_url(url) && strchr(url, '?') == NULL;
}

/* Returns true if a secret that is sent to the valid `url` is encrypted, or
 * stays on this host. */
static bool is_confidential(const char *url)
{
    const char *at = url + strlen("http://");
    size_t len = *at == '[' ? strcspn(at, "]") + 1 : strcspn(at, ":/?");
    char host[64];
    uint8_t v4[4];

    snprintf(host, sizeof host, "%.*s", (int)len, at);
    return starts_with(url, "https://") ||
           (inet_pton(AF_INET, host, v4) == 1 && v4[0] == 127) ||
           strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
           strcmp(host, TASK_ADDRESS) == 0 || strcmp(host, POD_ADDRESS) == 0 ||
           strcmp(host, POD_ADDRESS_V6) == 0;
}

static const char *domain_of(const char *region)
{
    return starts_with(region, "cn-") ? "amazonaws.com.cn" : "amazonaws.com";
}

static const char *use_web_identity(struct input *in)
{
    struct s3_role *role = &in->s.role;
    const char *url = in->sts_url[0] != '\0' ? in->sts_url : in->common_url;

    role->kind = S3_ROLE_WEB_IDENTITY;
    if (role->arn[0] == '\0') {
        return "AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN. Set both in "
               "the same place";
    }
    if (url[0] != '\0') {
        memcpy(role->url, url, S3_ENDPOINT_BYTES);
    } else {
        snprintf(role->url, sizeof role->url, "https://sts.%s.%s", in->s.region,
                 domain_of(in->s.region));
    }
    return trim_endpoint(role->url) ? NULL : "AWS_ENDPOINT_URL_STS" URL_FORM;
}

static const char *use_container(struct input *in)
{
    struct s3_role *role = &in->s.role;

    role->kind = S3_ROLE_CONTAINER;
    if (in->container_path[0] != '\0') {
        snprintf(role->url, sizeof role->url, "http://" TASK_ADDRESS "%s",
                 in->container_path);
        return in->container_path[0] == '/'
                   ? NULL
                   : "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must begin with a "
                     "slash";
    }
    memcpy(role->url, in->container_url, sizeof in->container_url);
    return is_http_url(role->url) && is_confidential(role->url)
               ? NULL
               : "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, or http "
                 "with a loopback address or the address of the ECS or EKS "
                 "agent";
}

static const char *use_instance(struct input *in)
{
    struct s3_role *role = &in->s.role;

    role->kind = S3_ROLE_INSTANCE;
    if (strcasecmp(in->instance_disabled, "true") == 0) {
        return "AWS_INSTANCE_ROLE contradicts AWS_EC2_METADATA_DISABLED. "
               "Remove one of them";
    }
    memcpy(role->url, in->instance_url, sizeof in->instance_url);
    return trim_endpoint(role->url)
               ? NULL
               : "AWS_EC2_METADATA_SERVICE_ENDPOINT" URL_FORM;
}

/* An incomplete source is an error: the next one may be another identity. */
static const char *choose_credentials(struct input *in)
{
    static const char missing[] =
        "S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a role. Set "
        "both "
        "in the environment, or both in the file of -archive-keys. In a "
        "file with profiles, AWS_PROFILE selects one. For the role of an EC2 "
        "instance, set AWS_INSTANCE_ROLE=true instead";
    bool has_id = in->s.keys.id[0] != '\0',
         has_secret = in->s.keys.secret[0] != '\0';

    if (has_id || has_secret) {
        return has_id && has_secret ? NULL : missing;
    }
    if (in->s.role.token_file[0] != '\0') {
        return use_web_identity(in);
    }
    if (in->container_path[0] != '\0' || in->container_url[0] != '\0') {
        return use_container(in);
    }
    return strcasecmp(in->instance_role, "true") == 0 ? use_instance(in)
                                                      : missing;
}

static const char *use_customer_key(struct s3_settings *s)
{
    struct s3_encryption *e = &s->encryption;
    uint8_t key[sizeof e->customer_key], md5[EVP_MAX_MD_SIZE];
    size_t len = strlen(e->customer_key);

    if (e->algorithm[0] != '\0') {
        return "AWS_S3_SSE_CUSTOMER_KEY contradicts AWS_S3_SSE. Remove one of "
               "them";
    }
    if (s->endpoint[0] != '\0' && !is_confidential(s->endpoint)) {
        return "AWS_S3_SSE_CUSTOMER_KEY is sent to the server, so "
               "AWS_ENDPOINT_URL must use https";
    }
    /* The decoder counts the one character of padding as a byte. */
    if (strcspn(e->customer_key, "=") != len - 1 ||
        EVP_DecodeBlock(key, (const uint8_t *)e->customer_key, (int)len) !=
            CUSTOMER_KEY_BYTES + 1) {
        return "AWS_S3_SSE_CUSTOMER_KEY must be 32 bytes in base64. Create one "
               "with: openssl rand -base64 32";
    }
    /* The digest only detects transmission errors, so FIPS does not apply. */
    if (EVP_Q_digest(NULL, "MD5", "-fips", key, CUSTOMER_KEY_BYTES, md5,
                     &len) != 1) {
        return "AWS_S3_SSE_CUSTOMER_KEY needs MD5, which OpenSSL does not "
               "offer on this host. Use AWS_S3_SSE instead";
    }
    EVP_EncodeBlock((uint8_t *)e->customer_key_md5, md5, (int)len);
    return NULL;
}

static const char *check_encryption(struct s3_settings *s)
{
    const struct s3_encryption *e = &s->encryption;
    bool uses_kms = strcmp(e->algorithm, "aws:kms") == 0 ||
                    strcmp(e->algorithm, "aws:kms:dsse") == 0;

    if (!uses_kms && e->algorithm[0] != '\0' &&
        strcmp(e->algorithm, "AES256") != 0) {
        return "AWS_S3_SSE must be AES256, aws:kms or aws:kms:dsse";
    }
    if (!uses_kms && e->kms_key_id[0] != '\0') {
        return "AWS_S3_SSE_KMS_KEY_ID needs AWS_S3_SSE=aws:kms";
    }
    return e->customer_key[0] != '\0' ? use_customer_key(s) : NULL;
}

static const char *check(struct input *in)
{
    struct s3_settings *s = &in->s;
    const char *fault;

    if (strcmp(s->addressing, "auto") != 0 &&
        strcmp(s->addressing, "path") != 0 &&
        strcmp(s->addressing, "virtual") != 0) {
        return "AWS_S3_ADDRESSING_STYLE must be auto, path or virtual";
    }
    if (s->region[strspn(s->region,
                         "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
                         "abcdefghijklmnopqrstuvwxyz0123456789-_")] != '\0') {
        return "AWS_REGION is not the name of a region, such as eu-west-1";
    }
    if (s->endpoint[0] != '\0' && !trim_endpoint(s->endpoint)) {
        return "AWS_ENDPOINT_URL" URL_FORM;
    }
    fault = choose_credentials(in);
    return fault != NULL ? fault : check_encryption(s);
}

/* ---- the interface ------------------------------------------------------- */

static bool selects_source(const char *values[VARIABLES])
{
    for (size_t i = 0; i < VARIABLES; i++) {
        if (variables[i].purpose == SOURCE && values[i] != NULL &&
            strcasecmp(values[i], "false") != 0) {
            return true;
        }
    }
    return false;
}

int s3_settings_load(const char *file, struct s3_settings *out, char *why,
                     size_t size)
{
    char bytes[FILE_BYTES_MAX + 1];
    const char *values[VARIABLES] = {0}, *fault;
    struct input in = {.s = {.region = "us-east-1",
                             .addressing = "auto",
                             .role.session_name = "marmot"},
                       .instance_url = INSTANCE_URL};
    int rv = file == NULL ? 0 : read_file(file, bytes, values, why, size);
    /* Credentials from the file and from the environment must not mix. */
    bool file_has_source = selects_source(values);

    for (size_t i = 0; rv == 0 && i < VARIABLES; i++) {
        if (variables[i].purpose == OTHER || !file_has_source) {
            rv = set(&in, &variables[i], getenv(variables[i].name), why, size);
        }
    }
    for (size_t i = 0; rv == 0 && i < VARIABLES; i++) {
        rv = set(&in, &variables[i], values[i], why, size);
    }
    if (rv == 0 && (fault = check(&in)) != NULL) {
        snprintf(why, size, "%s", fault);
        rv = -EINVAL;
    }
    if (rv == 0) {
        *out = in.s;
    }
    return rv;
}

bool s3_settings_has_variable(const char *assignment)
{
    for (size_t i = 0; i < VARIABLES; i++) {
        if (assigns(assignment, variables[i].name)) {
            return true;
        }
    }
    return false;
}

bool s3_settings_mention_credentials(const char *text)
{
    for (const struct variable *v = variables; v < variables + VARIABLES; v++) {
        if (v->purpose == SOURCE &&
            (strcasestr(text, v->name) != NULL ||
             (v->alias != NULL && strstr(text, v->alias) != NULL))) {
            return true;
        }
    }
    return false;
}

void s3_settings_address(const struct s3_settings *s, const char *bucket,
                         char out[S3_ADDRESS_BYTES])
{
    const char *domain = domain_of(s->region);
    const char *host = strstr(s->endpoint, "://");

    if (host != NULL && strcmp(s->addressing, "virtual") == 0) {
        snprintf(out, S3_ADDRESS_BYTES, "%.*s://%s.%s",
                 (int)(host - s->endpoint), s->endpoint, bucket, host + 3);
    } else if (host != NULL) {
        snprintf(out, S3_ADDRESS_BYTES, "%s/%s", s->endpoint, bucket);
    } else if (strpbrk(bucket, "._") != NULL ||
               strcmp(s->addressing, "path") == 0) {
        /* The service's certificate does not cover such a host name. */
        snprintf(out, S3_ADDRESS_BYTES, "https://s3.%s.%s/%s", s->region,
                 domain, bucket);
    } else {
        snprintf(out, S3_ADDRESS_BYTES, "https://%s.s3.%s.%s", bucket,
                 s->region, domain);
    }
}
