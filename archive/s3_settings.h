/* The settings for S3. They come from the AWS_* variables and from the file of
 * -archive-keys, and from nowhere else. Loading them uses no network. */
#ifndef ARCHIVE_S3_SETTINGS_H
#define ARCHIVE_S3_SETTINGS_H

#include <limits.h>
#include <stddef.h>

#define S3_ADDRESS_BYTES 1024
#define S3_ENDPOINT_BYTES 512

/* In these structs, a string that is not set is "". */

struct s3_keys {
    char id[256], secret[256], token[8192];
};

enum s3_role_kind {
    S3_ROLE_NONE, /* The settings contain the keys. */
    S3_ROLE_WEB_IDENTITY,
    S3_ROLE_CONTAINER,
    S3_ROLE_INSTANCE
};

/* A service that issues temporary keys. */
struct s3_role {
    enum s3_role_kind kind;
    char url[S3_ADDRESS_BYTES];
    /* A web identity uses these three. */
    char arn[2052], session_name[68], token_file[PATH_MAX];
    /* A container may use either of these. */
    char authorization[4096], authorization_file[PATH_MAX];
};

/* The values of the headers for server-side encryption. */
struct s3_encryption {
    char algorithm[32], kms_key_id[2052];
    char customer_key[128], customer_key_md5[32];
};

struct s3_settings {
    struct s3_keys keys;
    struct s3_role role;
    struct s3_encryption encryption;
    char region[64], endpoint[S3_ENDPOINT_BYTES], ca_bundle[PATH_MAX];
    char addressing[16]; /* It is "auto", "path" or "virtual". */
};

/* `file` may be NULL, and takes precedence over the variables. It has
 * NAME=VALUE lines, the profiles of an AWS credentials file, or exported JSON.
 * Returns 0, or < 0 with a line in `why` that quotes no value. */
int s3_settings_load(const char *file, struct s3_settings *out, char *why,
                     size_t size);

/* Returns true if `assignment`, which is NAME=VALUE, sets one of the settings.
 */
bool s3_settings_has_variable(const char *assignment);

/* Returns true if the text of a keys file mentions keys or a role. */
bool s3_settings_mention_credentials(const char *text);

/* Writes the HTTP URL of the bucket, without a trailing slash. */
void s3_settings_address(const struct s3_settings *s, const char *bucket,
                         char out[S3_ADDRESS_BYTES]);

#endif
