/* Where an archive's objects live: a directory or an S3 bucket.
 *
 * Every call blocks. One thread at a time may use a struct storage. Keys are
 * relative to the URL and use slashes. An object is visible whole or not at
 * all.
 *
 * ERR_NOT_FOUND means that the storage answered and lacks the object. A missing
 * bucket or top directory is ERR_IO, so that it never reads as an empty
 * archive. After any error, `why` explains it and contains no credentials. */
#ifndef ARCHIVE_STORAGE_H
#define ARCHIVE_STORAGE_H

#include <limits.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define STORAGE_URL_BYTES 768
#define STORAGE_KEY_BYTES 512
#define STORAGE_WHY_BYTES 2048

struct storage_entry {
    const char *name; /* relative to the listed directory */
    bool is_directory;
    uint64_t bytes;
};

/* A callback returns 0 to continue. Any other value ends the call, which then
 * returns that value. It must not call the storage. */
typedef int (*storage_entry_cb)(void *arg, const struct storage_entry *entry);
typedef int (*storage_bytes_cb)(void *arg, const uint8_t *bytes, size_t len);

/* The content of an object that is to be stored. */
struct storage_source {
    int fd;
    uint64_t bytes;
    int64_t
        time_ms; /* Litestream takes the time of a file from its metadata. */
};

struct storage {
    const struct storage_ops *ops;
    /* If it is set, a directory's objects are read through this open(2). */
    int (*open_file)(const char *path, int flags);
    char url[STORAGE_URL_BYTES]; /* without a trailing slash */
    char why[STORAGE_WHY_BYTES];
    /* When the running call last showed activity. */
    _Atomic uint64_t active_us;
    /* The caller may change the remaining fields between calls. */
    unsigned attempts; /* The maximum number of attempts per request. */
    /* If it becomes true, the running call fails soon with ERR_CLOSED. */
    const atomic_bool *cancelled;
    /* Delays the next upload. Returns 0 or the error of storage_sleep(). */
    int (*pace)(struct storage *s, void *arg);
    void *pace_arg;
};

/* Returns true if `text` has a scheme or names a directory. */
bool storage_is_url(const char *text);

/* `url` is s3://BUCKET[/PREFIX], file://PATH or a path. `keys_file` may be
 * NULL. Checks only the form of the URL. Returns 0, or < 0 with `why`.
 */
int storage_open(const char *url, const char *keys_file, struct storage **out,
                 char *why, size_t size);
void storage_close(struct storage *s);
bool storage_is_bucket(const struct storage *s);

int storage_put(struct storage *s, const char *key,
                const struct storage_source *source);
int storage_put_text(struct storage *s, const char *key, const char *text);

/* Stores an object unless its key exists. Returns:
 *
 *   0             The object has exactly these bytes, perhaps from an earlier
 *                 attempt. Competing writers must therefore differ in content.
 *   ERR_CONFLICT  The object exists with other bytes.
 *   -ENOTSUP      The storage refuses such a request.
 *
 * After any other error the outcome is unknown; repeat the call with the same
 * bytes. A storage that ignores the condition replaces the object and returns
 * 0, so call storage_probe_condition() first. */
int storage_create(struct storage *s, const char *key,
                   const struct storage_source *source);
int storage_create_text(struct storage *s, const char *key, const char *text);

/* How a storage treats the condition of storage_create(). */
enum storage_condition {
    STORAGE_CONDITION_UNKNOWN, /* The probe failed, and `why` has the cause. */
    STORAGE_CONDITION_ENFORCED,
    STORAGE_CONDITION_IGNORED,
    STORAGE_CONDITION_REFUSED
};

/* Uploads a small object twice as KEY.tmp-RANDOM, and deletes it. The object
 * remains if the deletion fails. */
enum storage_condition storage_probe_condition(struct storage *s,
                                               const char *key);

/* Passes the first `limit` bytes of an object to `cb`, or all if `limit` is 0.
 */
int storage_get(struct storage *s, const char *key, uint64_t limit,
                storage_bytes_cb cb, void *arg);

/* Lists one directory, with its objects in ascending order. `directory` is ""
 * or ends with a slash. One that does not exist is empty. */
int storage_list(struct storage *s, const char *directory, storage_entry_cb cb,
                 void *arg);

/* For a bucket only: lists the objects at any depth, so names may have slashes.
 */
int storage_list_tree(struct storage *s, const char *directory,
                      storage_entry_cb cb, void *arg);

/* Succeeds also if the object does not exist. */
int storage_delete(struct storage *s, const char *key);

/* Sets `why` and returns `rv`. No argument may point into `why`. */
int storage_fail(struct storage *s, int rv, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Writes all the bytes. Returns 0 or -errno. */
int storage_write_at(int fd, const void *bytes, size_t len, uint64_t offset);

/* ---- for directory.c and s3.c ---- */

struct storage_ops {
    bool is_bucket;
    /* With `create_only`, it returns ERR_CONFLICT if the key exists, even if
     * this call has created it. */
    int (*put)(struct storage *s, const char *key,
               const struct storage_source *source, bool create_only);
    int (*get)(struct storage *s, const char *key, uint64_t limit,
               storage_bytes_cb cb, void *arg);
    int (*list)(struct storage *s, const char *directory, storage_entry_cb cb,
                void *arg);
    int (*list_tree)(struct storage *s, const char *directory,
                     storage_entry_cb cb, void *arg);
    int (*remove)(struct storage *s, const char *key);
    void (*close)(struct storage *s);
};

/* Writes NAME.tmp-RANDOM. */
void storage_temporary_name(const char *name, char *out, size_t size);

/* The next two return 0, or ERR_CLOSED if the call is cancelled. */
int storage_sleep(struct storage *s, uint64_t us);
int storage_pace(struct storage *s);

#endif
