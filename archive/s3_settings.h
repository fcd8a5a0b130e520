/* The keys, region and endpoint for S3. They come from the AWS_* variables and
 * from the file of -archive-keys, and from nowhere else. */
#ifndef ARCHIVE_S3_SETTINGS_H
#define ARCHIVE_S3_SETTINGS_H

#include <limits.h>
#include <stddef.h>

#define S3_ADDRESS_BYTES 1024

/* A value that is not set is "". */
struct s3_settings {
    char key_id[256], secret[256], token[4096];
    char region[64], endpoint[512], ca_bundle[PATH_MAX];
    char addressing[16]; /* It is "auto", "path" or "virtual". */
};

/* `file` may be NULL, and takes precedence over the variables. It has
 * NAME=VALUE lines, the profiles of an AWS credentials file, or exported JSON.
 * Returns 0, or < 0 with a line in `why` that quotes no value. */
int s3_settings_load(const char *file, struct s3_settings *out, char *why,
                     size_t size);

/* Writes the HTTP URL of the bucket, without a trailing slash. */
void s3_settings_address(const struct s3_settings *s, const char *bucket,
                         char out[S3_ADDRESS_BYTES]);

#endif
