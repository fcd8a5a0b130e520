/* Finds the files that an application would lose in a failover, so that Marmot
 * can warn about them.
 *
 * A regular file is local unless its name shows that it is temporary or belongs
 * to SQLite or Marmot, it has the socket of a replicated database beside it, or
 * a directory above it carries the mark of -files.
 *
 * A listing searches each entry of the top directory depth first, and stops at
 * the first local file in that entry. It thus names a subdirectory once, and
 * not each file in it. The search skips installed files and Raft directories,
 * follows no symbolic links, and is limited in depth and time. */
#include "base/local_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/listing.h"
#include "base/match.h"
#include "base/path.h"
#include "base/saved_file.h"
#include "base/sidecar.h"

#define MARK_ATTRIBUTE "user.marmot.mirrored"
#define MARK_DIRECTORY MIRROR_STATE
#define DEPTH_MAX 16u
#define MORE ", ..."

static bool exists_with(const char *path, size_t len, const char *suffix)
{
    char other[PATH_MAX + 32];

    snprintf(other, sizeof other, "%.*s%s", (int)len, path, suffix);
    return access(other, F_OK) == 0;
}

void local_files_mark_mirrored(int fd)
{
    if (fgetxattr(fd, MARK_ATTRIBUTE, NULL, 0) > 0 ||
        fsetxattr(fd, MARK_ATTRIBUTE, "1", 1, 0) == 0) {
        (void)unlinkat(fd, MARK_DIRECTORY, AT_REMOVEDIR);
    } else {
        (void)mkdirat(fd, MARK_DIRECTORY, 0700);
    }
}

void local_files_unmark_mirrored(int fd)
{
    (void)fremovexattr(fd, MARK_ATTRIBUTE);
    (void)unlinkat(fd, MARK_DIRECTORY, AT_REMOVEDIR);
}

bool local_files_has_mark(const char *directory)
{
    return getxattr(directory, MARK_ATTRIBUTE, NULL, 0) > 0 ||
           exists_with(directory, strlen(directory), "/" MARK_DIRECTORY "/");
}

bool local_files_is_mirrored(const char *path)
{
    char directory[PATH_MAX];

    snprintf(directory, sizeof directory, "%s", path);
    while (!local_files_has_mark(directory)) {
        if (!path_ascend(directory)) {
            return false;
        }
    }
    return true;
}

bool local_files_is_code(const char *path)
{
    static const char *const patterns[] = {"*.py",
                                           "*.pyc",
                                           "*.rb",
                                           "*.php",
                                           "*.js",
                                           "*.[cm]js",
                                           "*.ts",
                                           "*.go",
                                           "*.sh",
                                           "*.jar",
                                           "*.so",
                                           "*.dll",
                                           ".git",
                                           ".gitignore",
                                           "node_modules",
                                           "vendor",
                                           "package.json",
                                           "package-lock.json",
                                           "requirements.txt",
                                           "pyproject.toml",
                                           "Gemfile",
                                           "composer.json",
                                           "go.mod",
                                           "go.sum",
                                           NULL};

    return matches_any(path_name(path), patterns, 0) ||
           exists_with(path, strlen(path), "/pyvenv.cfg");
}

/* Returns true if `words`, each of which is between slashes, have `word`. */
static bool has_word(const char *words, const char *word, size_t len)
{
    for (const char *at = words; at[1] != '\0'; at = strchr(at + 1, '/')) {
        if (strncasecmp(at + 1, word, len) == 0 && at[len + 1] == '/') {
            return true;
        }
    }
    return false;
}

static bool has_suffix(const char *suffixes, const char *name, size_t len)
{
    size_t stem = len;

    while (stem > 0 && strchr("._-", name[stem - 1]) == NULL) {
        stem--;
    }
    return stem > 0 && has_word(suffixes, name + stem, len - stem);
}

bool local_files_is_installed(const char *path)
{
    const char *name = path_name(path);

    return local_files_is_code(path) ||
           has_suffix("/cfg/conf/env/ini/toml/yaml/yml/", name, strlen(name)) ||
           has_word(
               "/.bash_history/.bash_logout/.bash_profile/.bashrc/"
               ".dockerignore/.profile/.ssh/bin/conf/Dockerfile/htdocs/"
               "LICENSE/locale/metadata.json/plugins/README/README.md/"
               "settings.json/static/staticfiles/templates/themes/VERSION/",
               name, strlen(name));
}

/* PHP names its sessions sess_ID. */
bool local_files_is_disposable(const char *path)
{
    static const char *const tops[] = {"/dev", "/proc",    "/run",    "/sys",
                                       "/tmp", "/var/log", "/var/tmp"};
    const char *name = path_name(path);

    return local_files_covers(tops, sizeof tops / sizeof *tops, path) ||
           has_suffix("/cache/lock/log/pid/tmp/", name, strlen(name)) ||
           strstr(name, ".log.") != NULL || fnmatch("sess_*", name, 0) == 0;
}

static bool is_ignored(const char *path)
{
    static const char *const patterns[] = {
        ("*/" OWN_PREFIX "*"), "*.tmp", "*.pid", "*.lock",
        "*/__pycache__/*",     NULL};

    return sidecar_classify(path, NULL) != SIDECAR_KIND_NONE ||
           matches_any(path, patterns, 0) ||
           saved_file_matches(path_name(path));
}

/* A replicated database has a socket beside it. */
bool local_files_is_exempt(const char *path)
{
    return is_ignored(path) ||
           exists_with(path, strlen(path), SIDECAR_SOCKET) ||
           local_files_is_mirrored(path);
}

bool local_files_includes(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0 && S_ISREG(st.st_mode) &&
           !local_files_is_exempt(path);
}

bool local_files_covers(const char *const *tops, unsigned count,
                        const char *path)
{
    for (unsigned i = 0; i < count; i++) {
        if (path_is_within(path, tops[i])) {
            return true;
        }
    }
    return false;
}

struct search {
    const struct local_files_search *options;
    char path[PATH_MAX];
    uint64_t until_ms;
    bool incomplete;
};

/* Appends the next name in `dir` to the first `len` bytes of s->path, and skips
 * installed files. */
static bool next_path(struct search *s, struct dir_listing *dir, size_t len)
{
    while (!s->incomplete && listing_next(dir)) {
        s->incomplete = clock_ms() >= s->until_ms;
        if ((size_t)snprintf(s->path + len, sizeof s->path - len, "/%s",
                             dir->name) < sizeof s->path - len &&
            !local_files_is_installed(s->path) &&
            (dir->type == DT_DIR || !local_files_is_disposable(dir->name)) &&
            (s->options->skips == NULL ||
             !s->options->skips(s->options->arg, s->path))) {
            return true;
        }
    }
    return false;
}

/* Returns false for a link, a Raft directory or a mirrored directory. */
static bool is_searched(const char *path)
{
    return path_is_directory(path) &&
           !exists_with(path, strlen(path), "/store.ring") &&
           !local_files_is_mirrored(path);
}

/* If the result is true, s->path is the first such file at or below it. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static bool find_one(struct search *s, unsigned depth)
{
    size_t len = strlen(s->path);
    struct dir_listing dir;
    bool found = false;

    if (depth >= DEPTH_MAX || !is_searched(s->path)) {
        return local_files_includes(s->path);
    }
    dir = listing_open(s->path, NULL);
    while (!found && next_path(s, &dir, len)) {
        found = find_one(s, depth + 1);
    }
    listing_close(&dir);
    return found;
}

void local_files_list(const char *directory,
                      const struct local_files_search *search, char *out,
                      size_t size)
{
    struct search s = {.options = search,
                       .until_ms = clock_ms() + search->time_ms};
    struct dir_listing dir;
    size_t top = strlen(directory), used = 0;

    out[0] = '\0';
    if (!is_searched(directory)) {
        return;
    }
    dir = listing_open(directory, NULL);
    snprintf(s.path, sizeof s.path, "%s", directory);
    while (next_path(&s, &dir, top)) {
        size_t len = strlen(s.path) - top; /* It includes a trailing slash. */

        if (!find_one(&s, 0)) {
            continue;
        }
        if (used + len + strlen(", ") + sizeof MORE > size) {
            s.incomplete = true;
        } else {
            used += (size_t)snprintf(out + used, size - used, "%s%.*s",
                                     used > 0 ? ", " : "", (int)len,
                                     s.path + top + 1);
        }
    }
    listing_close(&dir);
    snprintf(out + used, size - used, "%s",
             !s.incomplete ? ""
             : used > 0    ? MORE
                           : LOCAL_FILES_UNKNOWN);
    escape_text(out, size);
}
