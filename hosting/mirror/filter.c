/* The mirror skips files in two stages. By its path alone, it skips an excluded
 * file and Marmot's temporary files. After examining a file, it also skips:
 *
 * - everything in Marmot's own directories, such as a Raft directory, an
 *   archive or the mirror's state;
 * - a replicated database, and a copy of it that a node has saved;
 * - a *sidecar* of any SQLite database: its -wal, -shm or -journal; and
 * - a node's other files, such as sockets, slot files and claims of -db-dir.
 *
 * Weak evidence, such as a directory that has the layout of an archive but no
 * mark, normally counts only for a path that is not in the index yet.
 *
 * A *refused* file is different: it belongs to the application, but its type,
 * size or path does not fit into the mirror. */
#include "hosting/mirror/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/listing.h"
#include "base/local_files.h"
#include "base/own_mark.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "hosting/mirror/files_db.h"
#include "hosting/mirror/index.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/leftovers.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/slot_word.h"

#define PAGE_BYTES_MIN 512
#define SIDECAR_PATH_BYTES (MIRROR_PATH_BYTES + 32)

/* Classifies `path` by its suffix. For a sidecar, writes its database's path.
 */
static enum sidecar_kind split_sidecar(const char *path,
                                       char stem[MIRROR_PATH_BYTES])
{
    size_t len = 0;
    enum sidecar_kind kind = sidecar_classify(path, &len);

    return snprintf(stem, MIRROR_PATH_BYTES, "%.*s", (int)len, path) <
                   MIRROR_PATH_BYTES
               ? kind
               : SIDECAR_KIND_NONE;
}

bool mirror_skips_path(const struct directory_rules *rules, const char *path)
{
    return !file_path_is_top(path) &&
           (directory_rules_match(rules, path) ||
            (strstr(path, OWN_PREFIX "-") != NULL &&
             (own_name_matches(path_name(path), OWN_NAME_TEMPORARY) ||
              fnmatch(TREE_IMPORT, path, FNM_LEADING_DIR) == 0 ||
              fnmatch(FILES_DB_TOP, path, FNM_LEADING_DIR) == 0)));
}

/* Returns the status of the file `path` + `suffix`, or zeros. It only decides
 * to leave files alone, so it may follow a link, and so may full_path(). */
static struct stat status_of(const struct tree *t, const char *path,
                             const char *suffix)
{
    char name[SIDECAR_PATH_BYTES];
    struct stat st;

    return fstatat(t->fd, sidecar_path(name, sizeof name, path, suffix), &st,
                   AT_SYMLINK_NOFOLLOW) == 0
               ? st
               : (struct stat){0};
}

static mode_t mode_of(const struct tree *t, const char *path,
                      const char *suffix)
{
    return status_of(t, path, suffix).st_mode;
}

static const char *full_path(const struct tree *t, const char *path,
                             const char *suffix, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "/proc/self/fd/%d/%s%s", t->fd, path, suffix);
    return out;
}

static bool has_pages(struct stat st)
{
    return S_ISREG(st.st_mode) && st.st_size > 0 &&
           st.st_size % PAGE_BYTES_MIN == 0;
}

/* Returns true if the mirror already treats `path` as the application's. */
static bool is_indexed(const struct tree *t, const char *path)
{
    struct index_row row;

    return t->index != NULL && index_get(t->index, path, &row) &&
           row.state != INDEX_DELETED;
}

/* ---- Marmot's directories ------------------------------------------------ */

static bool has_timeline(const struct tree *t, const char *path)
{
    char name[PATH_MAX];
    int error = 0;

    for_each_entry (e, full_path(t, path, "/@index", name), &error) {
        if (fnmatch(HEX_8 HEX_8, e.name, 0) == 0) {
            return true;
        }
    }
    return error != 0 && error != -ENOENT && error != -ENOTDIR;
}

/* Decides about a directory that has a file with a name of Marmot's. Nodes of
 * version 1.1.0 set no mark, and a copy can lose it. The whole layout therefore
 * counts too, but never removes a directory from the mirror where a node could
 * have marked that. */
static bool is_confirmed(const struct tree *t, const char *path,
                         bool has_layout)
{
    char name[PATH_MAX];
    enum own_mark mark = own_mark_get(full_path(t, path, "", name));

    return mark == OWN_MARK_PRESENT ||
           (has_layout && (mark == OWN_MARK_UNKNOWN || !is_indexed(t, path)));
}

bool mirror_is_archive(const struct tree *t, const char *path)
{
    return (S_ISDIR(mode_of(t, path, "/@index")) ||
            mode_of(t, path, "/@container.json") != 0) &&
           is_confirmed(t, path, has_timeline(t, path));
}

static bool is_raft_directory(const struct tree *t, const char *path)
{
    struct stat store = status_of(t, path, "/store.db");

    return store.st_mode != 0 &&
           is_confirmed(t, path,
                        has_pages(store) &&
                            (has_pages(status_of(t, path, "/store.ring")) ||
                             has_pages(status_of(t, path, "/store.reserve"))));
}

static bool is_own_directory(const struct tree *t, const char *path)
{
    return own_name_matches(path_name(path), OWN_NAME_DIRECTORY) ||
           strcmp(path, "lost+found") == 0 || mirror_is_archive(t, path) ||
           is_raft_directory(t, path);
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

/* A restored host has copied pointers until its node starts, but an upload can
 * have the same content. While a node renames a database, only the file's mark
 * identifies it. */
static bool is_replicated(const struct tree *t, const struct tree_file *f)
{
    struct stat marker = status_of(t, f->path, SIDECAR_SOCKET);
    char path[PATH_MAX];

    if (marker_is_valid(full_path(t, f->path, SIDECAR_SOCKET, path), &marker)) {
        return true;
    }
    full_path(t, f->path, "", path);
    return f->st.st_size % PAGE_BYTES_MIN == 0 &&
           ((S_ISREG(marker.st_mode) && marker_is_beside(path) &&
             !is_indexed(t, f->path)) ||
            (S_ISREG(f->st.st_mode) && managed_lacks_own_mark(path) == 0));
}

/* Returns false unless the file has at least `len` bytes. */
static bool read_start(const struct tree *t, const char *path, void *bytes,
                       size_t len)
{
    return file_read_and_close(tree_open_file(t, path), bytes, len) ==
           (ssize_t)len;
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
    char stem[MIRROR_PATH_BYTES];
    enum sidecar_kind kind = split_sidecar(f->path, stem);
    struct tree_file database;

    if (kind != SIDECAR_KIND_SQLITE && kind != SIDECAR_KIND_SOCKET) {
        return false;
    }
    tree_stat(t, stem, &database);
    return is_replicated(t, &database) ||
           (kind == SIDECAR_KIND_SQLITE && mirror_is_sqlite(t, &database));
}

/* ---- a node's other files ------------------------------------------------ */

static bool is_claimed(const struct tree *t, const char *path)
{
    char name[PATH_MAX + MIRROR_PATH_BYTES];

    snprintf(name, sizeof name, "%s/%s", t->resolved, path);
    return managed_claim_find(name) > 0;
}

/* In -db-dir, a node creates these files before the database has a socket. */
static bool is_slot_or_image(const struct tree *t, const struct tree_file *f)
{
    char stem[MIRROR_PATH_BYTES];
    struct tree_file database;

    if (split_sidecar(f->path, stem) != SIDECAR_KIND_NODE) {
        return false;
    }
    tree_stat(t, stem, &database);
    return is_replicated(t, &database) ||
           (f->error == 0 && f->st.st_size % PAGE_BYTES_MIN == 0 &&
            is_claimed(t, f->path));
}

static bool is_part_of_claim(const struct tree *t, const struct tree_file *f)
{
    const char *name = path_name(f->path);
    char path[PATH_MAX], target[PATH_MAX];
    struct stat claim;

    if (strcmp(name, FOLDER_SOCKET) == 0) {
        return S_ISSOCK(f->st.st_mode) ||
               marker_read(full_path(t, f->path, "", path), target) !=
                   MARKER_NO_POINTER;
    }
    if (strcmp(name, CLAIM_FILE) != 0 && strcmp(name, RULES_FILE) != 0) {
        return false;
    }
    snprintf(path, sizeof path, "%.*s", (int)(name - f->path), f->path);
    claim = status_of(t, path, CLAIM_FILE);
    return managed_is_claim(&claim);
}

static bool is_saved_copy(const struct tree *t, const struct tree_file *f)
{
    char path[PATH_MAX];
    enum saved_copy is =
        leftovers_classify_copy(full_path(t, f->path, "", path));

    return is == SAVED_COPY_YES ||
           (is == SAVED_COPY_PROBABLY && is_claimed(t, f->path) &&
            !is_indexed(t, f->path));
}

bool mirror_skips_file(struct tree *t, const struct tree_file *f)
{
    return mirror_find_own_directory(t, f) != 0 || is_saved_copy(t, f) ||
           (!S_ISDIR(f->st.st_mode) && !S_ISLNK(f->st.st_mode) &&
            (is_sidecar(t, f) || is_replicated(t, f) ||
             is_slot_or_image(t, f) || is_part_of_claim(t, f)));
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
