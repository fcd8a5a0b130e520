#include "archive/storage.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/directory.h"
#include "archive/s3.h"
#include "archive/timestamp.h"
#include "base/clock.h"
#include "base/err.h"

#define ATTEMPTS 6u
#define SLEEP_SLICE_US 20000u

bool storage_is_url(const char *text)
{
    struct stat st;

    return strstr(text, "://") != NULL ||
           (stat(text, &st) == 0 && S_ISDIR(st.st_mode));
}

int storage_open(const char *url, const char *keys_file, struct storage **out,
                 char *why, size_t size)
{
    char plain[STORAGE_URL_BYTES];
    size_t len;
    int rv;

    url += strncmp(url, "file://", 7) == 0 ? 7 : 0;
    len = strlen(url);
    while (len > 1 && url[len - 1] == '/' && url[len - 2] != ':') {
        len--;
    }
    if (len == 0 || len >= sizeof plain) {
        snprintf(why, size, "the archive's URL is empty or too long");
        return -EINVAL;
    }
    snprintf(plain, sizeof plain, "%.*s", (int)len, url);
    if (strncmp(url, "s3://", 5) == 0) {
        rv = s3_open(plain, keys_file, out, why, size);
    } else if (strstr(url, "://") != NULL) {
        snprintf(why, size,
                 "an archive is a directory or s3://BUCKET/PREFIX. For another "
                 "S3 service, set AWS_ENDPOINT_URL");
        rv = -EINVAL;
    } else {
        rv = directory_open(out, why, size);
    }
    if (rv == 0) {
        memcpy((*out)->url, plain, len + 1);
        (*out)->attempts = ATTEMPTS;
    }
    return rv;
}

void storage_close(struct storage *s)
{
    if (s != NULL) {
        s->ops->close(s);
    }
}

bool storage_is_bucket(const struct storage *s)
{
    return s->ops->is_bucket;
}

uint64_t storage_directory_id(const struct storage *s)
{
    struct stat st;

    return !storage_is_bucket(s) && stat(s->url, &st) == 0
               ? (uint64_t)st.st_dev << 32 ^ st.st_ino
               : 0;
}

int storage_fail(struct storage *s, int rv, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(s->why, sizeof s->why, format, args);
    va_end(args);
    return rv;
}

int storage_sleep(struct storage *s, uint64_t us)
{
    uint64_t end = clock_us() + us;

    while (s->cancelled == NULL || !atomic_load(s->cancelled)) {
        uint64_t now = clock_us();
        atomic_store(&s->active_us, now);
        if (now >= end) {
            return 0;
        }
        usleep(end - now < SLEEP_SLICE_US ? (unsigned)(end - now)
                                          : SLEEP_SLICE_US);
    }
    return storage_fail(s, ERR_CLOSED, "the request was cancelled");
}

int storage_pace(struct storage *s)
{
    int rv = s->pace == NULL ? 0 : s->pace(s, s->pace_arg);

    return rv == 0 ? storage_sleep(s, 0) : rv;
}

int storage_write_at(int fd, const void *bytes, size_t len, uint64_t offset)
{
    for (size_t done = 0; done < len;) {
        ssize_t n = pwrite(fd, (const char *)bytes + done, len - done,
                           (off_t)(offset + done));
        if (n < 0 && errno != EINTR) {
            return -errno;
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

int storage_put(struct storage *s, const char *key,
                const struct storage_source *source)
{
    return s->ops->put(s, key, source);
}

int storage_put_text(struct storage *s, const char *key, const char *text)
{
    struct storage_source source = {.fd = memfd_create("archive", MFD_CLOEXEC),
                                    .bytes = strlen(text),
                                    .time_ms = timestamp_now()};
    int rv = source.fd < 0 ? -errno
                           : storage_write_at(source.fd, text, source.bytes, 0);

    rv = rv == 0
             ? storage_put(s, key, &source)
             : storage_fail(s, rv, "cannot prepare %s: %s", key, err_str(rv));
    if (source.fd >= 0) {
        close(source.fd);
    }
    return rv;
}

int storage_get(struct storage *s, const char *key, uint64_t limit,
                storage_bytes_cb cb, void *arg)
{
    return s->ops->get(s, key, limit, cb, arg);
}

int storage_list(struct storage *s, const char *directory, storage_entry_cb cb,
                 void *arg)
{
    return s->ops->list(s, directory, cb, arg);
}

int storage_list_tree(struct storage *s, const char *directory,
                      storage_entry_cb cb, void *arg)
{
    return s->ops->list_tree(s, directory, cb, arg);
}

int storage_delete(struct storage *s, const char *key)
{
    return s->ops->remove(s, key);
}
