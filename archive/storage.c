/* The part of a storage that is common to both backends. The URL selects the
 * backend, directory.c or s3.c, and most calls go straight to its operations.
 *
 * A conditional write stores an object only if its key is free. If the backend
 * reports a conflict, the existing object may come from a repetition of the
 * same request. storage_create() therefore downloads the object and compares it
 * with the local bytes, and reports success if they are equal.
 *
 * Not every store enforces the condition. The probe finds out by writing one
 * new key twice: a store that enforces the condition rejects the second write.
 *
 * Waits run in slices of 20 ms. Each slice checks for cancellation and updates
 * `active_us`, which shows other threads that the call is not stuck. */
#include "archive/storage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/directory.h"
#include "archive/s3.h"
#include "archive/timestamp.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/file_io.h"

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

void storage_temporary_name(const char *name, char *out, size_t size)
{
    uint64_t unique = clock_us();

    (void)!getrandom(&unique, sizeof unique, 0);
    snprintf(out, size, "%s.tmp-%016" PRIx64, name, unique);
}

int storage_put(struct storage *s, const char *key,
                const struct storage_source *source)
{
    return s->ops->put(s, key, source, false);
}

static int put_if_absent(struct storage *s, const char *key,
                         const struct storage_source *source)
{
    return s->ops->put(s, key, source, true);
}

struct comparison {
    struct storage *storage;
    const struct storage_source *source;
    uint64_t equal_bytes;
};

static int compare(void *arg, const uint8_t *bytes, size_t len)
{
    struct comparison *c = arg;
    uint8_t own[16384];

    if (len > c->source->bytes - c->equal_bytes) {
        return ERR_CONFLICT;
    }
    while (len > 0) {
        ssize_t n =
            pread(c->source->fd, own, len < sizeof own ? len : sizeof own,
                  (off_t)c->equal_bytes);
        if (n <= 0) {
            return storage_fail(c->storage, ERR_IO,
                                "cannot read the local data of an upload: %s",
                                err_str(n < 0 ? -errno : ERR_SHORT));
        }
        if (memcmp(own, bytes, (size_t)n) != 0) {
            return ERR_CONFLICT;
        }
        c->equal_bytes += (uint64_t)n;
        bytes += n;
        len -= (size_t)n;
    }
    return 0;
}

/* libcurl, proxies and NFS repeat requests unnoticed, so every conflict may be
 * with our own object. An ETag is no proof, because encryption changes it. */
int storage_create(struct storage *s, const char *key,
                   const struct storage_source *source)
{
    struct comparison c = {.storage = s, .source = source};
    int rv = put_if_absent(s, key, source);

    if (rv != ERR_CONFLICT) {
        return rv;
    }
    rv = storage_get(s, key, 0, compare, &c);
    if (rv == ERR_CONFLICT || (rv == 0 && c.equal_bytes != source->bytes)) {
        return storage_fail(
            s, ERR_CONFLICT,
            "cannot create %s/%s: another writer has created it", s->url, key);
    }
    if (rv == ERR_NOT_FOUND) {
        return storage_fail(
            s, ERR_IO, "cannot create %s/%s: it was deleted during the upload",
            s->url, key);
    }
    return rv;
}

static int store_text(struct storage *s, const char *key, const char *text,
                      int (*store)(struct storage *, const char *,
                                   const struct storage_source *))
{
    struct storage_source source = {.fd = memfd_create("archive", MFD_CLOEXEC),
                                    .bytes = strlen(text),
                                    .time_ms = timestamp_now()};
    int rv = source.fd < 0 ? -errno
                           : storage_write_at(source.fd, text, source.bytes, 0);

    rv = rv == 0
             ? store(s, key, &source)
             : storage_fail(s, rv, "cannot prepare %s: %s", key, err_str(rv));
    close_if_open(source.fd);
    return rv;
}

int storage_put_text(struct storage *s, const char *key, const char *text)
{
    return store_text(s, key, text, storage_put);
}

int storage_create_text(struct storage *s, const char *key, const char *text)
{
    return store_text(s, key, text, storage_create);
}

/* The key must be new: a file system that cannot create exclusively still
 * reports an existing name, and would appear to enforce the condition. */
enum storage_condition storage_probe_condition(struct storage *s,
                                               const char *key)
{
    char probe[STORAGE_KEY_BYTES], why[STORAGE_WHY_BYTES];
    enum storage_condition result;
    int rv;

    storage_temporary_name(key, probe, sizeof probe);
    rv = storage_create_text(s, probe, "first\n");
    if (rv == 0) {
        rv = store_text(s, probe, "second\n", put_if_absent);
        result = rv == ERR_CONFLICT ? STORAGE_CONDITION_ENFORCED
                 : rv == 0          ? STORAGE_CONDITION_IGNORED
                                    : STORAGE_CONDITION_UNKNOWN;
    } else if (rv == -ENOTSUP && storage_put_text(s, probe, "plain\n") == 0) {
        /* The condition caused the refusal, and not another header. */
        result = STORAGE_CONDITION_REFUSED;
    } else {
        return STORAGE_CONDITION_UNKNOWN;
    }
    memcpy(why, s->why, sizeof why);
    (void)storage_delete(s, probe);
    memcpy(s->why, why, sizeof why);
    return result;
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
