#include "hosting/mirror/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/saved_file.h"
#include "base/sidecar.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/slot_word.h"

#define OWN_PREFIX ".marmot-"
#define PAGE_BYTES_MIN 512
#define SIDECAR_PATH_BYTES (MIRROR_PATH_BYTES + 32)

/* Returns true if `path` ends with `suffix`, and the rest fits `stem`. */
static bool remove_suffix(const char *path, const char *suffix,
                          char stem[MIRROR_PATH_BYTES])
{
    size_t len = strlen(path), cut = strlen(suffix);

    return len > cut && strcmp(path + len - cut, suffix) == 0 &&
           snprintf(stem, MIRROR_PATH_BYTES, "%.*s", (int)(len - cut), path) <
               MIRROR_PATH_BYTES;
}

bool mirror_skips_path(const struct directory_rules *rules, const char *path)
{
    const char *slash = strrchr(path, '/');

    return !file_path_is_top(path) &&
           (strstr(path, OWN_PREFIX) == path ||
            strstr(path, "/" OWN_PREFIX) != NULL ||
            strstr(path, ".marmot-image") != NULL ||
            strcmp(slash != NULL ? slash + 1 : path, FOLDER_SOCKET) == 0 ||
            strcmp(path, "lost+found") == 0 || saved_file_origin(path) != 0 ||
            directory_rules_exclude(rules, path));
}

/* Returns the mode of the file `path` + `suffix`, or 0. It only decides to
 * leave files alone, so it may follow a link. */
static mode_t mode_of(const struct tree *t, const char *path,
                      const char *suffix)
{
    char name[SIDECAR_PATH_BYTES];
    struct stat st;

    return fstatat(t->fd, sidecar_path(name, sizeof name, path, suffix), &st,
                   AT_SYMLINK_NOFOLLOW) == 0
               ? st.st_mode
               : 0;
}

/* ---- Marmot's directories ------------------------------------------------ */

bool mirror_is_archive(const struct tree *t, const char *path)
{
    return S_ISDIR(mode_of(t, path, "/@index")) ||
           mode_of(t, path, "/@manifest.json") != 0 ||
           mode_of(t, path, "/@container.json") != 0;
}

static bool is_own_directory(const struct tree *t, const char *path)
{
    return mirror_is_archive(t, path) || mode_of(t, path, "/store.ring") != 0 ||
           mode_of(t, path, "/store.reserve") != 0;
}

size_t mirror_find_own_directory(struct tree *t, const struct tree_file *f)
{
    char directory[MIRROR_PATH_BYTES];

    for (const char *end = f->path; (end = strchr(end + 1, '/')) != NULL;) {
        size_t len = (size_t)(end - f->path);

        if (strncmp(t->ordinary, f->path, len + 1) == 0) {
            continue;
        }
        snprintf(directory, sizeof directory, "%.*s", (int)len, f->path);
        if (is_own_directory(t, directory)) {
            return len;
        }
    }
    snprintf(t->ordinary, sizeof t->ordinary, "%s", f->path);
    return S_ISDIR(f->st.st_mode) && !file_path_is_top(f->path) &&
                   is_own_directory(t, f->path)
               ? strlen(f->path)
               : 0;
}

/* ---- databases ----------------------------------------------------------- */

/* While a node renames a database, only the file's mark identifies it. */
static bool is_replicated(const struct tree *t, const struct tree_file *f)
{
    mode_t mode = mode_of(t, f->path, SIDECAR_SOCKET);
    char path[PATH_MAX], target[PATH_MAX];

    snprintf(path, sizeof path, "/proc/self/fd/%d/%s%s", t->fd, f->path,
             mode != 0 ? SIDECAR_SOCKET : "");
    if (mode != 0) {
        return S_ISSOCK(mode) || marker_read(path, target) != MARKER_NO_POINTER;
    }
    return S_ISREG(f->st.st_mode) && f->st.st_size % PAGE_BYTES_MIN == 0 &&
           managed_lacks_own_mark(path) == 0;
}

/* Returns false unless the file has at least `len` bytes. */
static bool read_start(const struct tree *t, const char *path, void *bytes,
                       size_t len)
{
    int fd = tree_open_file(t, path);
    bool done = fd >= 0 && read(fd, bytes, len) == (ssize_t)len;

    if (fd >= 0) {
        close(fd);
    }
    return done;
}

bool mirror_is_sqlite(const struct tree *t, const struct tree_file *f)
{
    uint8_t header[DB_HEADER_BYTES];

    /* The size spares a scan from reading most files. */
    return S_ISREG(f->st.st_mode) && f->st.st_size % PAGE_BYTES_MIN == 0 &&
           (mode_of(t, f->path, SIDECAR_SHM) != 0 ||
            (read_start(t, f->path, header, sizeof header) &&
             db_header_has_magic(header)));
}

/* SQLite ignores a -wal or -journal that starts with a zero byte. */
static bool has_log(const struct tree *t, const char *path, const char *suffix)
{
    char name[SIDECAR_PATH_BYTES], first;

    return read_start(t, sidecar_path(name, sizeof name, path, suffix), &first,
                      1) &&
           first != 0;
}

bool mirror_is_busy_database(const struct tree *t, const struct tree_file *f)
{
    return mirror_is_sqlite(t, f) && (has_log(t, f->path, SIDECAR_WAL) ||
                                      has_log(t, f->path, SIDECAR_JOURNAL));
}

/* The suffix is not enough, because an upload may be called "my-journal". A
 * replicated file is not opened: if it is the files database, closing it would
 * drop this process's locks. */
static bool is_sidecar(const struct tree *t, const struct tree_file *f)
{
    static const char *const suffixes[] = {SIDECAR_WAL, SIDECAR_SHM,
                                           SIDECAR_JOURNAL};
    char stem[MIRROR_PATH_BYTES];
    struct tree_file database;

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        if (remove_suffix(f->path, suffixes[i], stem)) {
            tree_stat(t, stem, &database);
            return is_replicated(t, &database) ||
                   mirror_is_sqlite(t, &database);
        }
    }
    if (remove_suffix(f->path, SIDECAR_SOCKET, stem)) {
        tree_stat(t, stem, &database);
        return is_replicated(t, &database);
    }
    return remove_suffix(f->path, SIDECAR_SLOT, stem);
}

bool mirror_skips_file(struct tree *t, const struct tree_file *f)
{
    return mirror_find_own_directory(t, f) != 0 ||
           (!S_ISDIR(f->st.st_mode) && !S_ISLNK(f->st.st_mode) &&
            (is_sidecar(t, f) || is_replicated(t, f)));
}

int mirror_refusal(const struct tree_file *f)
{
    mode_t mode = f->st.st_mode;

    if (f->error != 0) {
        return f->error == ENOENT ? 0 : f->error;
    }
    if (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode)) {
        return ENXIO;
    }
    if (strlen(f->path) > MIRROR_PATH_MAX) {
        return ENAMETOOLONG;
    }
    return S_ISREG(mode) && f->st.st_size > MIRROR_FILE_MAX ? EFBIG : 0;
}
