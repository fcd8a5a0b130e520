/* An object is written as KEY.tmp-RANDOM, synced and renamed. Several hosts may
 * share the directory. Subdirectories appear and disappear with their objects,
 * but the top directory is never created here: it may be an unmounted disk.
 *
 * Reads, listings and deletions start from a descriptor of the top directory.
 * With a full path, ENOENT could also mean that it was away for a moment. */
#include "archive/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"
#include "base/own_mark.h"
#include "base/path.h"
#include "base/probe.h"

#define CHUNK_BYTES (256u << 10)
#define PATH_BYTES (STORAGE_URL_BYTES + STORAGE_KEY_BYTES + 32)

static void path_of(const struct storage *s, const char *key,
                    char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "%s/%s", s->url, key);
}

/* The prefix keeps an empty key, or one with a leading slash, inside the top
 * directory. */
static void relative_path_of(const char *key, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, "./%s", key);
}

static int fail_top(struct storage *s, const char *verb, int rv)
{
    struct stat st;

    if (rv != -ENOENT && rv != -ENOTDIR) {
        return storage_fail(s, rv, "cannot %s %s: %s", verb, s->url,
                            err_str(rv));
    }
    if (probe_stat(s->url, &st) == 0 && !S_ISDIR(st.st_mode)) {
        return storage_fail(s, ERR_IO,
                            "%s is a file, and not an archive. Restore a "
                            "backup file without -at, -txid, -history and -o",
                            s->url);
    }
    return storage_fail(s, ERR_IO,
                        "the directory %s does not exist. Check the path "
                        "and the database name, or mount or create it. "
                        "marmot history lists the names in an archive",
                        s->url);
}

/* Returns a descriptor, or an error other than ERR_NOT_FOUND. */
static int open_top(struct storage *s, const char *verb)
{
    int top = open(s->url, O_PATH | O_DIRECTORY | O_CLOEXEC);

    return top >= 0 ? top : fail_top(s, verb, -errno);
}

static int fail(struct storage *s, const char *verb, const char *key, int rv)
{
    int top;

    if (rv != -ENOENT && rv != -ENOTDIR) {
        return storage_fail(s, rv, "cannot %s %s/%s: %s", verb, s->url, key,
                            err_str(rv));
    }
    top = open_top(s, verb);
    if (top < 0) {
        return top;
    }
    close(top);
    return storage_fail(s, ERR_NOT_FOUND, "%s/%s does not exist", s->url, key);
}

static int make_parents(const struct storage *s, char *path, mode_t mode)
{
    int rv = 0;

    for (char *slash = strchr(path + strlen(s->url) + 1, '/');
         rv == 0 && slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (mkdir(path, mode) == 0) {
            rv = folder_sync_of(path);
        } else if (errno != EEXIST) {
            rv = -errno;
        }
        *slash = '/';
    }
    return rv;
}

/* Passes `limit` bytes of `fd` to `cb`, or fewer if the file ends. Returns the
 * result of `cb`, and a read error in *error. */
static int stream(struct storage *s, int fd, uint64_t limit,
                  storage_bytes_cb cb, void *arg, int *error)
{
    uint8_t *chunk = malloc(CHUNK_BYTES);
    int rv = 0;

    *error = chunk == NULL ? -ENOMEM : 0;
    for (uint64_t at = 0; rv == 0 && *error == 0 && at < limit;) {
        ssize_t n = pread(fd, chunk,
                          limit - at < CHUNK_BYTES ? limit - at : CHUNK_BYTES,
                          (off_t)at);
        if (n <= 0) {
            *error = n < 0 ? -errno : 0;
            break;
        }
        at += (uint64_t)n;
        rv = storage_sleep(s, 0);
        rv = rv == 0 ? cb(arg, chunk, (size_t)n) : rv;
    }
    free(chunk);
    return rv;
}

struct target {
    int fd;
    uint64_t bytes;
};

static int write_chunk(void *arg, const uint8_t *bytes, size_t len)
{
    struct target *t = arg;

    t->bytes += len;
    return storage_write_at(t->fd, bytes, len, t->bytes - len);
}

static int write_file(struct storage *s, const char *path,
                      const struct storage_source *source, mode_t mode)
{
    struct timespec when = {source->time_ms / 1000,
                            source->time_ms % 1000 * 1000000};
    const struct timespec times[2] = {when, when};
    struct target t = {
        .fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)};
    int rv, error;

    if (t.fd < 0) {
        return -errno;
    }
    rv = stream(s, source->fd, source->bytes, write_chunk, &t, &error);
    rv = rv == 0 ? error : rv;
    if (rv == 0 && t.bytes != source->bytes) {
        rv = ERR_SHORT;
    }
    if (rv == 0) {
        (void)futimens(t.fd, times); /* Only Litestream reads this time. */
        rv = fsync(t.fd) == 0 ? 0 : -errno;
    }
    return close(t.fd) != 0 && rv == 0 ? -errno : rv;
}

/* NFS has only link(), and exFAT only the flag. file_publish() is unsuitable,
 * because without links it exposes an empty file. */
static int rename_if_absent(const char *from, const char *to)
{
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) {
        return 0;
    }
    if (errno != EINVAL && errno != ENOSYS && errno != ENOTSUP) {
        return -errno;
    }
    if (link(from, to) != 0) {
        return errno == EPERM || errno == ENOSYS ? -ENOTSUP : -errno;
    }
    unlink(from);
    return 0;
}

static int publish(const char *from, const char *to, bool create_only)
{
    int rv = create_only             ? rename_if_absent(from, to)
             : rename(from, to) == 0 ? 0
                                     : -errno;

    if (create_only && rv == -EEXIST) {
        /* An earlier call may have failed between its rename and its sync. */
        rv = folder_sync_of(to);
        return rv == 0 ? ERR_CONFLICT : rv;
    }
    return rv == 0 ? folder_sync_of(to) : rv;
}

static int directory_put(struct storage *s, const char *key,
                         const struct storage_source *source, bool create_only)
{
    char path[PATH_BYTES], temporary[PATH_BYTES + 32];
    int rv = storage_pace(s);
    mode_t mode;

    if (rv != 0) {
        return rv;
    }
    own_mark_set(s->url); /* A mirror must not copy the archive. */
    path_of(s, key, path);
    storage_temporary_name(path, temporary, sizeof temporary);
    mode = folder_is_shared(s->url) ? 0770 : 0700;
    rv = make_parents(s, path, mode);
    rv = rv == 0 ? write_file(s, temporary, source, mode & 0666) : rv;
    rv = rv == 0 ? publish(temporary, path, create_only) : rv;
    if (rv != 0) {
        unlink(temporary);
        return fail(s, "write", key, rv);
    }
    return 0;
}

static int open_object(const struct storage *s, int top, const char *key)
{
    const int flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK;
    char path[PATH_BYTES];
    struct stat st;
    int fd;

    relative_path_of(key, path);
    if (s->open_file == NULL) {
        return openat(top, path, flags);
    }
    path_of(s, key, path);
    fd = s->open_file(path, flags);
    if (fd < 0 && errno == ENOENT) {
        /* Only `top` can show that the object is gone. */
        relative_path_of(key, path);
        errno = fstatat(top, path, &st, 0) == 0 ? ESTALE : errno;
    }
    return fd;
}

static int directory_get(struct storage *s, const char *key, uint64_t limit,
                         storage_bytes_cb cb, void *arg)
{
    int top = open_top(s, "read"), fd, rv, error;

    if (top < 0) {
        return top;
    }
    fd = open_object(s, top, key);
    error = -errno;
    close(top);
    if (fd < 0) {
        return fail(s, "read", key, error);
    }
    rv = stream(s, fd, limit == 0 ? UINT64_MAX : limit, cb, arg, &error);
    close(fd);
    return error != 0 ? fail(s, "read", key, error) : rv;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static int list_entry(struct storage *s, int top, const char *directory,
                      const char *name, storage_entry_cb cb, void *arg)
{
    char key[STORAGE_KEY_BYTES + NAME_MAX], path[PATH_BYTES];
    struct stat st;

    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        return 0;
    }
    snprintf(key, sizeof key, "%s%s", directory, name);
    relative_path_of(key, path);
    if (fstatat(top, path, &st, 0) != 0) {
        return errno == ENOENT ? 0 : fail(s, "list", key, -errno);
    }
    return cb(arg, &(struct storage_entry){.name = name,
                                           .is_directory = S_ISDIR(st.st_mode),
                                           .bytes = (uint64_t)st.st_size});
}

static int directory_list(struct storage *s, const char *directory,
                          storage_entry_cb cb, void *arg)
{
    char path[PATH_BYTES];
    struct dirent **entries;
    int top = open_top(s, "list"), count, rv = 0;

    if (top < 0) {
        return top;
    }
    relative_path_of(directory, path);
    count = scandirat(top, path, &entries, NULL, by_name);
    if (count < 0) {
        rv = fail(s, "list", directory, -errno);
        close(top);
        return rv == ERR_NOT_FOUND ? 0 : rv;
    }
    for (int i = 0; i < count; i++) {
        if (rv == 0) {
            rv = list_entry(s, top, directory, entries[i]->d_name, cb, arg);
        }
        free(entries[i]);
    }
    free((void *)entries);
    close(top);
    return rv;
}

static int directory_remove(struct storage *s, const char *key)
{
    char path[PATH_BYTES];
    int rv = storage_sleep(s, 0);
    int top = rv == 0 ? open_top(s, "delete") : rv;

    if (top < 0) {
        return top;
    }
    relative_path_of(key, path);
    if (unlinkat(top, path, 0) != 0 && errno != ENOENT) {
        rv = fail(s, "delete", key, -errno);
    }
    while (rv == 0 && path_ascend(path) && strcmp(path, ".") != 0) {
        if (unlinkat(top, path, AT_REMOVEDIR) != 0) {
            break;
        }
    }
    close(top);
    return rv;
}

static void directory_close(struct storage *s)
{
    free(s);
}

int directory_open(struct storage **out, char *why, size_t size)
{
    static const struct storage_ops ops = {.put = directory_put,
                                           .get = directory_get,
                                           .list = directory_list,
                                           .remove = directory_remove,
                                           .close = directory_close};
    struct storage *s = calloc(1, sizeof *s);

    if (s == NULL) {
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    s->ops = &ops;
    *out = s;
    return 0;
}
