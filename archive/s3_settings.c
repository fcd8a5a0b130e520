#include "archive/s3_settings.h"

#include <errno.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

#define FILE_BYTES_MAX 16384
#define FIELD(name) \
    offsetof(struct s3_settings, name), sizeof((struct s3_settings *)0)->name

/* If two variables set one field, the later row takes precedence. */
static const struct variable {
    const char *name;
    const char *alias; /* JSON or a profile uses this name. */
    size_t offset, size;
    bool is_credential;
} variables[] = {
    {"AWS_ACCESS_KEY_ID", "AccessKeyId", FIELD(key_id), true},
    {"AWS_SECRET_ACCESS_KEY", "SecretAccessKey", FIELD(secret), true},
    {"AWS_SESSION_TOKEN", "SessionToken", FIELD(token), true},
    {"AWS_DEFAULT_REGION", "region", FIELD(region), false},
    {"AWS_REGION", "region", FIELD(region), false},
    {"AWS_ENDPOINT_URL", "endpoint_url", FIELD(endpoint), false},
    {"AWS_ENDPOINT_URL_S3", "endpoint_url", FIELD(endpoint), false},
    {"AWS_S3_ADDRESSING_STYLE", "addressing_style", FIELD(addressing), false},
    {"AWS_CA_BUNDLE", "ca_bundle", FIELD(ca_bundle), false}};

#define VARIABLES (sizeof variables / sizeof variables[0])

static int set(struct s3_settings *s, const struct variable *v,
               const char *value, char *why, size_t size)
{
    if (value == NULL || value[0] == '\0') {
        return 0;
    }
    if (strlen(value) >= v->size || strpbrk(value, "\r\n") != NULL) {
        snprintf(why, size, "%s is too long or contains a line break", v->name);
        return -EINVAL;
    }
    snprintf((char *)s + v->offset, v->size, "%s", value);
    return 0;
}

/* Accepts what a shell or systemd's EnvironmentFile= would. */
static bool parse_line(char *line, const char *values[VARIABLES])
{
    char *value = strchr(line, '=');
    size_t len;

    if (value == NULL) {
        return false;
    }
    *value++ = '\0';
    line += strncmp(line, "export ", 7) == 0 ? 7 : 0;
    line[strcspn(line, " \t")] = '\0';
    value += strspn(value, " \t");
    len = strlen(value);
    if (len >= 2 && strchr("\"'", value[0]) && value[len - 1] == value[0]) {
        value[len - 1] = '\0';
        value++;
    }
    for (size_t i = 0; i < VARIABLES; i++) {
        if (strcasecmp(line, variables[i].name) == 0 ||
            strcmp(line, variables[i].alias) == 0) {
            values[i] = value;
            return true;
        }
    }
    return strcmp(line, "AWS_EC2_METADATA_DISABLED") == 0 ||
           strcmp(line, "AWS_CREDENTIAL_EXPIRATION") == 0 ||
           strcmp(line, "AWS_ACCOUNT_ID") == 0;
}

static bool is_wanted_profile(const char *heading)
{
    const char *wanted = getenv("AWS_PROFILE");

    wanted = wanted != NULL && wanted[0] != '\0' ? wanted : "default";
    heading += strncmp(heading, "[profile ", 9) == 0 ? 9 : 1;
    return strncmp(heading, wanted, strlen(wanted)) == 0 &&
           heading[strlen(wanted)] == ']';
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

    for (size_t i = 0; variables[i].is_credential; i++) {
        const char *value = json_string_value(
            json_object_get(nested != NULL ? nested : top, variables[i].alias));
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
    FILE *f = fopen(file, "re");
    size_t len = f == NULL ? 0 : fread(bytes, 1, FILE_BYTES_MAX, f);
    int error = f == NULL || ferror(f) ? errno : 0;
    struct text text = {0};
    bool valid;

    if (f != NULL) {
        fclose(f);
    }
    if (error != 0 || len == FILE_BYTES_MAX) {
        snprintf(why, size, "cannot read the keys file %s: %s", file,
                 strerror(error != 0 ? error : EFBIG));
        return -EINVAL;
    }
    bytes[len] = '\0';
    if (bytes[0] == '{') {
        snprintf(why, size, "%s is not JSON with an AccessKeyId", file);
        return parse_json(bytes, values) ? 0 : -EINVAL;
    }
    valid = text_open(&text, bytes, len) == 0 && parse_lines(&text, values);
    if (!valid) {
        snprintf(why, size,
                 "%s, line %u: expected NAME=VALUE, where NAME is "
                 "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, "
                 "AWS_REGION, AWS_ENDPOINT_URL or AWS_CA_BUNDLE",
                 file, text.number);
    }
    return valid ? 0 : -EINVAL;
}

static const char *check(struct s3_settings *s)
{
    size_t len = strlen(s->endpoint);

    while (len > 0 && s->endpoint[len - 1] == '/') {
        s->endpoint[--len] = '\0';
    }
    if (s->key_id[0] == '\0' || s->secret[0] == '\0') {
        return "S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Set both "
               "in the environment, or both in the file of -archive-keys. In a "
               "file with profiles, AWS_PROFILE selects one";
    }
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
    if (len > 0 && ((strncmp(s->endpoint, "https://", 8) != 0 &&
                     strncmp(s->endpoint, "http://", 7) != 0) ||
                    strpbrk(s->endpoint, "@?# ") != NULL)) {
        return "AWS_ENDPOINT_URL must have the form https://HOST[:PORT] or "
               "http://HOST[:PORT]";
    }
    return NULL;
}

int s3_settings_load(const char *file, struct s3_settings *out, char *why,
                     size_t size)
{
    char bytes[FILE_BYTES_MAX + 1];
    const char *values[VARIABLES] = {0}, *fault;
    struct s3_settings s = {.region = "us-east-1", .addressing = "auto"};
    int rv = file == NULL ? 0 : read_file(file, bytes, values, why, size);
    /* The key, its secret and its token must come from one source. */
    bool file_has_key = values[0] != NULL || values[1] != NULL;

    for (size_t i = 0; rv == 0 && i < VARIABLES; i++) {
        if (!variables[i].is_credential || !file_has_key) {
            rv = set(&s, &variables[i], getenv(variables[i].name), why, size);
        }
    }
    for (size_t i = 0; rv == 0 && i < VARIABLES; i++) {
        rv = set(&s, &variables[i], values[i], why, size);
    }
    if (rv == 0 && (fault = check(&s)) != NULL) {
        snprintf(why, size, "%s", fault);
        rv = -EINVAL;
    }
    if (rv == 0) {
        *out = s;
    }
    return rv;
}

void s3_settings_address(const struct s3_settings *s, const char *bucket,
                         char out[S3_ADDRESS_BYTES])
{
    const char *domain = strncmp(s->region, "cn-", 3) == 0 ? "amazonaws.com.cn"
                                                           : "amazonaws.com";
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
