/* AWS Signature Version 4 for S3. Pure functions.
 *
 * libcurl can sign too, but its versions disagree about the canonical query:
 * 8.14 to 8.18 get an encoded plus sign wrong. */
#ifndef ARCHIVE_S3_SIGN_H
#define ARCHIVE_S3_SIGN_H

#include "archive/s3_settings.h"

#define S3_AUTHORIZATION_BYTES 1280

struct s3_header {
    const char *name;  /* It is in lower case. */
    const char *value; /* If it is "", the header is omitted. */
};

struct s3_message {
    const char *method;
    const char *path, *query;  /* Both are encoded, and the query is sorted. */
    const char *date, *sha256; /* They repeat the two x-amz- headers. */
    const struct s3_header *headers; /* They are sorted by name. */
    size_t n_headers;
};

/* Appends `text` to the string `out`, percent-encoded as SigV4 requires. `out`
 * must have space for three times its length. */
void s3_append_encoded(char *out, const char *text, bool keep_slashes);

/* Appends NAME=VALUE to a query or a form, and encodes the value likewise. */
void s3_append_parameter(char *out, const char *name, const char *value);

/* Writes the value of the Authorization header. Returns false without memory.
 */
bool s3_sign(const struct s3_settings *s, const struct s3_message *m,
             char out[S3_AUTHORIZATION_BYTES]);

#endif
