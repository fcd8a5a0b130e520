/* Implements the operations of archive/storage.h as S3 requests, which
 * s3_request.c signs, sends and retries.
 *
 * An object of up to 64 MiB is stored with one PUT. A larger one needs a
 * multipart upload: begin the upload, send the parts in order, and complete it.
 * If a part or the completion fails, the upload is aborted, and the caller gets
 * the original error. For a conditional write, the condition applies to the
 * completion, because the object appears only then.
 *
 * A listing uses ListObjectsV2, and follows the continuation tokens to the last
 * page. A successful answer to an upload or a listing is an error if it lacks
 * what S3 would send, because the endpoint may be some other web server. */
#include "archive/s3.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/s3_request.h"
#include "archive/s3_sign.h"
#include "archive/s3_xml.h"
#include "base/err.h"

#define MULTIPART_ABOVE_BYTES (64u << 20)
#define PART_BYTES_MIN (32u << 20)
#define PARTS_MAX 10000u /* S3 allows no more. */
#define ANSWER_BYTES_MAX (16u << 20)
#define LISTING_PAGES_MAX 100000u
#define UPLOAD_ID_BYTES 1024
#define QUERY_BYTES \
    (3 * (S3_TOKEN_BYTES + STORAGE_URL_BYTES + STORAGE_KEY_BYTES) + 64)

static struct s3 *s3_of(struct storage *storage)
{
    return (struct s3 *)storage;
}

static int unexpected(struct s3 *s, const char *verb, const char *key)
{
    return storage_fail(&s->storage, ERR_IO,
                        "cannot %s %s/%s: the answer is not that of an S3 "
                        "server. Check AWS_ENDPOINT_URL",
                        verb, s->storage.url, key);
}

/* ---- uploads ------------------------------------------------------------- */

/* Appends the element that completes each part to `list`. */
static int put_parts(struct s3 *s, const struct s3_request *whole,
                     const char *id_query, struct buf *list)
{
    char query[3 * UPLOAD_ID_BYTES + 64], element[S3_ETAG_BYTES + 64];
    uint64_t part_bytes = whole->bytes / PARTS_MAX + 1;
    struct s3_request r = *whole;
    int rv = 0;

    part_bytes = part_bytes < PART_BYTES_MIN ? PART_BYTES_MIN : part_bytes;
    r.query = query;
    r.time_ms = 0;
    r.create_only = r.begins_object = false;
    for (unsigned part = 1; rv == 0 && r.offset < whole->bytes; part++) {
        uint64_t left = whole->bytes - r.offset;
        r.bytes = left < part_bytes ? left : part_bytes;
        snprintf(query, sizeof query, "partNumber=%u&%s", part, id_query);
        rv = s3_send(s, &r);
        snprintf(element, sizeof element,
                 "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>",
                 part, s->etag);
        (void)buf_append(list, element, strlen(element));
        r.offset += r.bytes;
    }
    return rv;
}

static int put_and_complete(struct s3 *s, const struct s3_request *whole,
                            const char *id_query)
{
    static const char begin[] = "<CompleteMultipartUpload>";
    static const char end[] = "</CompleteMultipartUpload>";
    struct buf list;
    int rv;

    buf_init(&list, ANSWER_BYTES_MAX);
    (void)buf_append(&list, begin, sizeof begin - 1);
    rv = put_parts(s, whole, id_query, &list);
    if (rv == 0 && buf_append(&list, end, sizeof end) != 0) {
        rv = storage_fail(&s->storage, list.err, "out of memory");
    }
    if (rv == 0) {
        rv = s3_send(s, &(struct s3_request){.verb = "upload",
                                             .method = "POST",
                                             .key = whole->key,
                                             .query = id_query,
                                             .paced = true,
                                             .slow = true,
                                             .create_only = whole->create_only,
                                             .text = (const char *)list.data});
    }
    if (rv == 0 && strstr((const char *)s->answer.data,
                          "</CompleteMultipartUploadResult>") == NULL) {
        rv = unexpected(s, "upload", whole->key);
    }
    buf_close(&list);
    return rv;
}

static int put_multipart(struct s3 *s, const struct s3_request *whole)
{
    char id[UPLOAD_ID_BYTES], why[STORAGE_WHY_BYTES];
    char id_query[3 * UPLOAD_ID_BYTES + 16] = "uploadId=";
    int rv = s3_send(s, &(struct s3_request){.verb = "upload",
                                             .method = "POST",
                                             .key = whole->key,
                                             .query = "uploads=",
                                             .begins_object = true,
                                             .paced = true,
                                             .time_ms = whole->time_ms});

    if (rv != 0) {
        return rv;
    }
    if (!s3_xml_text((const char *)s->answer.data, "UploadId", id, sizeof id)) {
        return unexpected(s, "upload", whole->key);
    }
    s3_append_encoded(id_query, id, false);
    rv = put_and_complete(s, whole, id_query);
    if (rv != 0) {
        memcpy(why, s->storage.why, sizeof why);
        (void)s3_send(s, &(struct s3_request){.verb = "abort",
                                              .method = "DELETE",
                                              .key = whole->key,
                                              .query = id_query});
        memcpy(s->storage.why, why, sizeof why);
    }
    return rv;
}

static int s3_put(struct storage *storage, const char *key,
                  const struct storage_source *source, bool create_only)
{
    struct s3 *s = s3_of(storage);
    const struct s3_request r = {.verb = "upload",
                                 .method = "PUT",
                                 .key = key,
                                 .paced = true,
                                 .begins_object = true,
                                 .create_only = create_only,
                                 .time_ms = source->time_ms,
                                 .fd = source->fd,
                                 .bytes = source->bytes};
    int rv;

    if (r.bytes > MULTIPART_ABOVE_BYTES) {
        return put_multipart(s, &r);
    }
    rv = s3_send(s, &r);
    return rv == 0 && s->etag[0] == '\0' ? unexpected(s, "upload", key) : rv;
}

/* ---- the other operations ------------------------------------------------ */

static int s3_get(struct storage *storage, const char *key, uint64_t limit,
                  storage_bytes_cb cb, void *arg)
{
    return s3_send(s3_of(storage), &(struct s3_request){.verb = "read",
                                                        .method = "GET",
                                                        .key = key,
                                                        .cb = cb,
                                                        .arg = arg,
                                                        .limit = limit});
}

static int list_pages(struct storage *storage, const char *directory, bool tree,
                      storage_entry_cb cb, void *arg)
{
    struct s3 *s = s3_of(storage);
    char prefix[STORAGE_URL_BYTES + STORAGE_KEY_BYTES];
    char token[S3_TOKEN_BYTES] = "";

    snprintf(prefix, sizeof prefix, "%s%s", s->prefix, directory);
    for (unsigned page = 0; page < LISTING_PAGES_MAX; page++) {
        char query[QUERY_BYTES] = "";
        int rv;
        if (token[0] != '\0') {
            s3_append_parameter(query, "continuation-token", token);
        }
        if (!tree) {
            s3_append_parameter(query, "delimiter", "/");
        }
        s3_append_parameter(query, "list-type", "2");
        s3_append_parameter(query, "prefix", prefix);
        rv = s3_send(s, &(struct s3_request){.verb = "list",
                                             .method = "GET",
                                             .key = directory,
                                             .on_bucket = true,
                                             .query = query});
        if (rv == 0) {
            rv = s3_xml_listing((char *)s->answer.data, prefix, cb, arg, token);
        }
        if (rv == ERR_CORRUPT) {
            break;
        }
        if (rv != 0 || token[0] == '\0') {
            return rv;
        }
    }
    return unexpected(s, "list", directory);
}

static int s3_list(struct storage *storage, const char *directory,
                   storage_entry_cb cb, void *arg)
{
    return list_pages(storage, directory, false, cb, arg);
}

static int s3_list_tree(struct storage *storage, const char *directory,
                        storage_entry_cb cb, void *arg)
{
    return list_pages(storage, directory, true, cb, arg);
}

static int s3_remove(struct storage *storage, const char *key)
{
    int rv = s3_send(
        s3_of(storage),
        &(struct s3_request){.verb = "delete", .method = "DELETE", .key = key});

    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static void s3_close(struct storage *storage)
{
    struct s3 *s = s3_of(storage);

    curl_easy_cleanup(s->curl);
    buf_close(&s->answer);
    free(s->keys_file);
    explicit_bzero(&s->settings, sizeof s->settings);
    s3_session_reset(&s->session);
    free(s);
}

/* A rejected URL is not quoted, because it may contain a secret. */
static bool parse_url(struct s3 *s, const char *url)
{
    const char *bucket = url + strlen("s3://");
    size_t len = strspn(bucket,
                        "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
                        "abcdefghijklmnopqrstuvwxyz0123456789._-");
    const char *rest = bucket + len;

    if (len == 0 || len >= sizeof s->bucket ||
        (*rest != '\0' && *rest != '/') || strpbrk(rest, "?#") != NULL) {
        return false;
    }
    snprintf(s->bucket, sizeof s->bucket, "%.*s", (int)len, bucket);
    if (*rest == '/') {
        snprintf(s->prefix, sizeof s->prefix, "%s/", rest + 1);
    }
    return strstr(rest, "//") == NULL && strstr(s->prefix, "./") == NULL;
}

int s3_open(const char *url, const char *keys_file, struct storage **out,
            char *why, size_t size)
{
    static const struct storage_ops ops = {.is_bucket = true,
                                           .put = s3_put,
                                           .get = s3_get,
                                           .list = s3_list,
                                           .list_tree = s3_list_tree,
                                           .remove = s3_remove,
                                           .close = s3_close};
    struct s3 *s = calloc(1, sizeof *s);
    int rv = -ENOMEM;

    snprintf(why, size, "out of memory");
    if (s == NULL) {
        return rv;
    }
    s->storage.ops = &ops;
    buf_init(&s->answer, ANSWER_BYTES_MAX);
    s->keys_file = keys_file != NULL ? strdup(keys_file) : NULL;
    s->curl = curl_easy_init();
    if (!parse_url(s, url)) {
        snprintf(why, size,
                 "an S3 URL has the form s3://BUCKET/PREFIX. Put the keys, the "
                 "region and the endpoint in AWS_* variables or in the file of "
                 "-archive-keys");
        rv = -EINVAL;
    } else if (s->curl != NULL && (keys_file == NULL || s->keys_file != NULL)) {
        rv = 0;
    }
    if (rv != 0) {
        s3_close(&s->storage);
        return rv;
    }
    *out = &s->storage;
    return 0;
}
