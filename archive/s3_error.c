#include "archive/s3_error.h"

#include <errno.h>
#include <string.h>

#include "base/err.h"

int s3_error_result(const struct s3_request *r, long status, const char *code)
{
    if (!r->create_only) {
        return strcmp(code, "NoSuchKey") == 0 && !r->on_bucket ? ERR_NOT_FOUND
                                                               : ERR_IO;
    }
    /* A repeated completion of a multipart upload can get NoSuchUpload. */
    if (status == 412 || strcmp(code, "PreconditionFailed") == 0 ||
        strcmp(code, "NoSuchUpload") == 0) {
        return ERR_CONFLICT;
    }
    return status == 501 || strcmp(code, "NotImplemented") == 0 ||
                   strcmp(code, "InvalidArgument") == 0 ||
                   strcmp(code, "InvalidRequest") == 0
               ? -ENOTSUP
               : ERR_IO;
}

bool s3_error_is_temporary(long status, const char *code)
{
    return (status >= 500 && status != 501) || status / 100 == 2 ||
           status == 408 || status == 429 ||
           strcmp(code, "RequestTimeout") == 0 ||
           strcmp(code, "BadDigest") == 0 ||
           strcmp(code, "ConditionalRequestConflict") == 0;
}

bool s3_error_needs_new_keys(const char *code)
{
    return strcmp(code, "ExpiredToken") == 0 ||
           strcmp(code, "InvalidToken") == 0 ||
           strcmp(code, "TokenRefreshRequired") == 0 ||
           strcmp(code, "InvalidAccessKeyId") == 0;
}

const char *s3_error_advice(const struct s3_settings *s, long status,
                            const char *code)
{
    bool encrypts = s->encryption.algorithm[0] != '\0' ||
                    s->encryption.customer_key[0] != '\0';

    if (strcmp(code, "NoSuchBucket") == 0) {
        return ". Create the bucket, or correct its name";
    }
    if (strcmp(code, "RequestTimeTooSkewed") == 0) {
        return ". Correct the clock of this host";
    }
    if (strcmp(code, "ExpiredToken") == 0) {
        return ". Renew the temporary credentials";
    }
    if (strstr(code, "Quota") != NULL || status == 507) {
        return ". Add space, or shorten -archive-keep";
    }
    if (status / 100 == 3 ||
        strcmp(code, "AuthorizationHeaderMalformed") == 0) {
        return ". Check AWS_REGION and AWS_ENDPOINT_URL";
    }
    if (encrypts && strcmp(code, "AccessDenied") == 0) {
        return ". Check the permissions for the bucket, that it allows this "
               "encryption, and the key in AWS_S3_SSE_*";
    }
    if ((encrypts && (status == 400 || status == 501)) ||
        strcmp(code, "InvalidRequest") == 0) {
        return ". Check that the AWS_S3_SSE* settings suit the server and the "
               "existing objects";
    }
    if (status == 401 || status == 403) {
        return s->role.kind != S3_ROLE_NONE
                   ? ". Check the permissions of the role"
                   : ". Check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and the "
                     "permissions of that key";
    }
    return "";
}
