/* An application's files that only this host has: those that are neither
 * replicated databases, nor Marmot's own, nor mirrored by -files. Needs only
 * libc. */
#ifndef BASE_LOCAL_FILES_H
#define BASE_LOCAL_FILES_H

#include <stddef.h>

#define LOCAL_FILES_REMEDY                                              \
    "If the application needs them after a failover, mirror them with " \
    "-singleton and -files DIR, or use shared storage"

/* This is the list of a search that has run out of time without a find. */
#define LOCAL_FILES_UNKNOWN "..."

/* Marks the open directory as mirrored, with an extended attribute. Where that
 * fails, an empty subdirectory is the mark. */
void local_files_mark_mirrored(int fd);
void local_files_unmark_mirrored(int fd);
/* Returns true if the directory itself has that mark. */
bool local_files_has_mark(const char *directory);

/* Returns true if the absolute `path` is, or is below, a mirrored directory. */
bool local_files_is_mirrored(const char *path);

/* Returns true if the absolute `path` is such a file, and not a temporary one.
 */
bool local_files_includes(const char *path);

/* Returns true if the absolute `path`, which need not exist, can be no such
 * file. */
bool local_files_is_exempt(const char *path);

/* These judge by the name. A *disposable* file is a log, a cache, a lock or a
 * temporary file. Only system directories such as /tmp count, because an
 * application can give any name to a directory of uploads. The user puts
 * *installed* files on every host: code, templates, configuration and
 * documentation. Only the first function takes a relative path. */
bool local_files_is_disposable(const char *path);
bool local_files_is_code(const char *path);
bool local_files_is_installed(const char *path);

/* Returns true if `path` is, or is below, one of the `count` paths in `tops`.
 */
bool local_files_covers(const char *const *tops, unsigned count,
                        const char *path);

struct local_files_search {
    unsigned time_ms; /* The search stops after this time. */
    /* Unless this is NULL, it excludes a file or a whole directory. */
    bool (*skips)(void *arg, const char *path);
    void *arg;
};

/* Lists such files in and below `directory`, as in "key, uploads/", or writes
 * "". An incomplete list ends with "...". Installed files are omitted. `size`
 * is at least 8. */
void local_files_list(const char *directory,
                      const struct local_files_search *search, char *out,
                      size_t size);

#endif
