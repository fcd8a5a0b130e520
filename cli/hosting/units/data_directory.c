/* Users upload source files too, so a suffix does not show that a directory has
 * the program. A directory has it if a unit starts a file below it, or if it
 * has a *marker*, which only a language's own tools and packages create.
 *
 * Applications spread their files over subdirectories, and create more of them
 * later. The choice therefore moves up from a file's directory while the parent
 * has the same owner and no program, and either
 *
 * 1. the directory's name is generated, such as a date or a hash, or
 * 2. the parent has nothing but other directories of data. */
#include "cli/hosting/units/data_directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/listing.h"
#include "base/local_files.h"
#include "base/match.h"
#include "base/path.h"
#include "cli/hosting/paths/app_path.h"
#include "hosting/systemd/drop_in.h"

#define MARKER_DEPTH 2u
/* A smaller index.php only keeps a web server from listing the directory. */
#define INDEX_BYTES_MIN 256

static bool is_generated(const char *name)
{
    return strlen(name) <= 2
               ? strcmp(name, "db") != 0
               : name[strspn(name, "0123456789abcdefABCDEF-_")] == '\0' &&
                     strpbrk(name, "0123456789") != NULL;
}

/* ---- programs ------------------------------------------------------------ */

static void add_program(struct strings *all, const char *path)
{
    const char *real = kept(realpath(path, NULL));
    struct stat st;

    if (real != NULL && stat(real, &st) == 0 && S_ISREG(st.st_mode) &&
        ((st.st_mode & S_IXUSR) != 0 || local_files_is_code(real))) {
        strings_add(all, real);
    }
}

static void add_names_of_code(struct strings *names, const char *path)
{
    if (path[0] != '/') {
        return;
    }
    for_each_entry (e, path, NULL) {
        if (local_files_is_code(kept_format("/%s", e.name))) {
            strings_add(names, kept_format("%s", e.name));
        }
    }
}

struct strings data_directory_programs(const struct service *services,
                                       unsigned count)
{
    struct strings all = {0};

    for (const struct service *s = services; s < services + count; s++) {
        struct strings words = {0};
        const char *working;

        if (s->container != NULL) {
            continue;
        }
        working = s->unit->working_directory +
                  strspn(s->unit->working_directory, "!");
        strings_add_split(&words, kept(drop_in_values(s->lines, "ExecStart")),
                          " \t\n\"'=");
        add_names_of_code(&words, working);
        for (unsigned i = 0; i < words.count; i++) {
            const char *word = words.items[i] + strspn(words.items[i], "-+!@:");

            add_program(&all, kept_format("%s/%s",
                                          word[0] == '/' ? "" : working, word));
        }
    }
    return all;
}

static bool is_marker(int directory, const char *name)
{
    struct stat st;

    return is_one_of(name, WORDS("__init__.py", "__pycache__", "pyvenv.cfg",
                                 "node_modules", "Gemfile", "config.ru",
                                 "composer.json", "go.mod")) ||
           (strcmp(name, "index.php") == 0 &&
            fstatat(directory, name, &st, 0) == 0 &&
            st.st_size >= INDEX_BYTES_MIN);
}

/* NOLINTNEXTLINE(misc-no-recursion): `depth` falls */
static bool has_marker(int parent, const char *name, unsigned depth)
{
    int fd = openat(parent, name, O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    for_each_entry_of (e, fd, NULL) {
        if (is_marker(fd, e.name) ||
            (depth > 0 && e.type != DT_REG && !is_generated(e.name) &&
             has_marker(fd, e.name, depth - 1))) {
            return true;
        }
    }
    return false;
}

bool data_directory_may_mirror(const char *path, const struct strings *programs)
{
    for (unsigned i = 0; i < programs->count; i++) {
        if (path_is_within(programs->items[i], path)) {
            return false;
        }
    }
    return !is_one_of(path,
                      WORDS("/", "/etc", "/home", "/media", "/mnt", "/opt",
                            "/root", "/srv", "/usr", "/usr/local", "/usr/share",
                            "/var", "/var/lib", "/var/local", "/var/opt",
                            "/var/spool", "/var/www")) &&
           !has_marker(AT_FDCWD, path, MARKER_DEPTH);
}

/* ---- the top of a tree --------------------------------------------------- */

/* An empty file is a placeholder, such as .gitkeep. A directory that may hold
 * a cache is advised separately, so that the user can leave it out. */
static bool is_data_entry(const char *parent, const char *name)
{
    const char *path = kept_format("%s/%s", parent, name);
    struct stat st;

    return lstat(path, &st) == 0 &&
           (S_ISDIR(st.st_mode)
                ? !local_files_is_installed(path) &&
                      !is_one_of(
                          name, WORDS(".cache", ".npm", "__pycache__", "backup",
                                      "backups", "cache", "caches", "log",
                                      "logs", "sessions", "temp", "tmp")) &&
                      !local_files_has_mark(path)
                : S_ISREG(st.st_mode) && st.st_size == 0);
}

static bool has_only_data(const char *path)
{
    int error = 0;

    for_each_entry (e, path, &error) {
        if (!is_data_entry(path, e.name)) {
            return false;
        }
    }
    return error == 0;
}

static bool belongs_to_parent(const char *path, const struct strings *programs)
{
    const char *parent = kept_directory(path);
    struct stat own, above;

    return stat(path, &own) == 0 && stat(parent, &above) == 0 &&
           own.st_uid == above.st_uid && own.st_dev == above.st_dev &&
           (is_generated(path_name(path)) || has_only_data(parent)) &&
           data_directory_may_mirror(parent, programs);
}

const char *data_directory_of(const char *file, const char *limit,
                              const struct strings *programs)
{
    const char *path = kept_directory(file);

    if (!data_directory_may_mirror(path, programs)) {
        return NULL;
    }
    while (strcmp(path, limit) != 0 && belongs_to_parent(path, programs)) {
        path = kept_directory(path);
    }
    return path;
}

const char *data_directory_flag(const char *flag, const char *path)
{
    char *rest = kept_format("%s", path);
    struct strings parts = {0};

    if (system_is_plain(path) && strpbrk(path, "!&()*<>?[]`{|}") == NULL) {
        return kept_format("%s %s", flag, path);
    }
    for (const char *part; (part = strsep(&rest, "'")) != NULL;) {
        strings_append(&parts, WORDS(part));
    }
    return kept_format("%s '%s'", flag, strings_join(&parts, "'\\''"));
}
